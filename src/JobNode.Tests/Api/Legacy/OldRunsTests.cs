using JobNode.Api.Legacy;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Api.Legacy;

public sealed class OldRunsTests
{
    [Fact]
    public async Task Only_a_SHA_256_job_with_a_key_of_its_client_may_belong_to_a_run_of_0_13()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        Assert.Equal("false", await MayExistAfterAsync("hash=sha256&source=folder", "\"name\":\"file\""));
        Assert.Equal("false", await MayExistAfterAsync("hash=sha512", "\"idempotencyKey\":\"one\""));
        Assert.Equal("true", await MayExistAfterAsync("hash=sha256", "\"idempotencyKey\":\"two\""));

        async Task<string> MayExistAfterAsync(string query, string field)
        {
            using var line = new StringContent($"{{\"text\":\"x\",{field}}}\n");
            using HttpResponseMessage response = await cluster.Http.PostAsync(
                cluster.Api(0, $"/jobs?iterations=3&{query}"), line);
            Assert.StartsWith("{\"id\"", await response.Content.ReadAsStringAsync(), StringComparison.Ordinal);
            return await cluster.Http.GetStringAsync(cluster.Api(0, OldRuns.Path));
        }
    }
}
