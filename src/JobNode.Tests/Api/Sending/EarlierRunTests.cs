using JobNode.Api;
using JobNode.Api.Sending;
using JobNode.Client.Api;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Api.Sending;

public sealed class EarlierRunTests
{
    [Fact]
    public async Task A_run_is_listed_with_the_priority_that_it_was_sent_with_and_those_of_the_source_come_first()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendAsync(cluster, "f", "f/1", "iterations=9007199254740993&priority=3&hash=sha256");
        await SendAsync(cluster, "f", "f/1", "iterations=6&proof=true");
        await SendAsync(cluster, "/data/f", "./f/1", "iterations=7&priority=9");
        await SendAsync(cluster, "g", "g/1", "iterations=8");
        await SendAsync(cluster, "/data/h", "./1", "iterations=8");
        await cluster.RequestAsync(HttpMethod.Post, 0, "/jobs/priority?batch=mine&priority=5", ApiJson.Default.ChangedJobs);

        EarlierRun[] expected =
        [
            new("6", "sha512", Priority: 0, Proof: true, IsSameSource: true),
            new("9007199254740993", "sha256", Priority: 3, Proof: false, IsSameSource: true),
            new("8", "sha512", Priority: 0, Proof: false, IsSameSource: false),
            new("7", "sha512", Priority: 9, Proof: false, IsSameSource: false),
        ];
        Assert.Equal(expected, (await ListAsync(cluster)).Runs);
    }

    [Fact]
    public async Task A_run_that_is_superseded_or_cancelled_is_not_listed()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        Assert.Empty((await ListAsync(cluster)).Runs);
        await SendAsync(cluster, "f", "f/1", "iterations=5");
        await SendAsync(cluster, "f", "f/1", "iterations=6", replaces: true);
        Assert.Equal("6", Assert.Single((await ListAsync(cluster)).Runs).Iterations);

        await cluster.RequestAsync(HttpMethod.Delete, 0, "/batches/mine", ApiJson.Default.Done);

        Assert.Empty((await ListAsync(cluster)).Runs);
    }

    /// <summary>Sends a run of one file to the batch "mine".</summary>
    internal static async Task SendAsync(
        ClusterUnderTest cluster, string source, string name, string settings, bool replaces = false)
    {
        string query = $"batch=mine&source={source}";
        RunView start = await cluster.RequestAsync(
            HttpMethod.Post, 0, $"/senders?{query}&files=1&run={Guid.NewGuid()}&replace={replaces}", ApiJson.Default.RunView);
        query += $"&run={Uri.EscapeDataString(start.Run!)}";
        using var data = new StringContent(source);
        (await cluster.Http.PutAsync(cluster.Api(0, $"/enqueue?{query}&name={name}&{settings}"), data))
            .EnsureSuccessStatusCode().Dispose();
        await cluster.RequestAsync(HttpMethod.Delete, 0, $"/senders?{query}", ApiJson.Default.RunView);
    }

    private static Task<EarlierRun.RunLookup> ListAsync(ClusterUnderTest cluster) =>
        cluster.RequestAsync(HttpMethod.Get, 0, "/dashboard/runs?batch=mine&source=f", ApiJson.Default.RunLookup);
}
