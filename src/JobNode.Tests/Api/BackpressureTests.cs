using System.Net;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

public sealed class BackpressureTests
{
    [Theory]
    [InlineData("--min-free-disk", 507, "disk-low", "GET /status")]
    [InlineData("--max-memory", 507, "memory-low", "memory")]
    [InlineData("--max-jobs", 429, "too-many-jobs", "--max-jobs)")]
    [InlineData("--max-jobs-per-client", 429, "too-many-jobs", "--max-jobs-per-client)")]
    [SystemTest]
    public async Task New_jobs_are_rejected_when_a_limit_is_reached(string flag, int status, string type, string hint)
    {
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => flag switch
        {
            "--min-free-disk" => options with { MinFreeDiskBytes = long.MaxValue },
            "--max-memory" => options with { MaxMemoryBytes = 1 },
            "--max-jobs" => options with { MaxJobs = 3, MaxClientJobs = 100 },
            _ => options with { MaxClientJobs = 3 },
        });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();

        // The disk is measured with a short delay.
        HttpResponseMessage response = null!;
        await Wait.UntilAsync(
            async () => !(response = await SendAsync()).IsSuccessStatusCode, () => "a job is rejected");

        await OneNode.AssertProblemAsync(response, status, type, hint);
        string headline = flag == "--max-jobs-per-client" ? "Some work is refused" : "New jobs are refused";
        await Wait.UntilAsync(
            async () => (await cluster.StatusAsync(0)).Verdict.Headline.StartsWith(headline, StringComparison.Ordinal),
            () => $"the status says '{headline}'");
        Assert.Equal(HttpStatusCode.OK, (await cluster.Http.PostAsync(cluster.Api(0, "/pullCompleted?top=1"), null)).StatusCode);

        // Otherwise, a load balancer would have no node to send that pull to.
        await Wait.UntilAsync(
            async () => await IsOkAsync("/readyz") && await IsOkAsync("/readyz/voter"), () => "the voter is ready");

        async Task<bool> IsOkAsync(string path) => (await cluster.Http.GetAsync(cluster.Api(0, path))).IsSuccessStatusCode;

        Task<HttpResponseMessage> SendAsync() =>
            cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=3"), new StringContent("x"));
    }

    [Fact]
    public async Task A_batch_is_not_read_to_its_end_once_its_client_has_reached_the_limit()
    {
        const int Limit = 3;
        const int Lines = 10_000;
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { MaxClientJobs = Limit });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();

        string lines = string.Concat(Enumerable.Repeat("{\"text\":\"x\",\"iterations\":2}\n", Lines));
        HttpResponseMessage response = await cluster.Http.PostAsync(cluster.Api(0, "/jobs"), new StringContent(lines));
        string[] responses = (await response.Content.ReadAsStringAsync()).Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(Limit, responses.Count(line => line.Contains("\"id\"")));
        Assert.Contains("too-many-jobs", responses[^1]);
        Assert.InRange(responses.Length, Limit + 1, Lines / 10);
    }
}
