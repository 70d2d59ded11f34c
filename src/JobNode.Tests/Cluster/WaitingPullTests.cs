using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

public sealed class WaitingPullTests
{
    /// <summary>The fourth node is a worker, so it has no log.</summary>
    [Fact]
    public async Task A_pull_waits_at_any_node_for_a_result_from_any_node()
    {
        await using var cluster = new ClusterUnderTest(4);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        for (int node = 0; node < 4; node++)
        {
            Task<List<PulledJob>> waiting = PullAsync(cluster, node, "wait=1m");
            await cluster.UntilPullsWaitAsync(1);
            string id = await cluster.EnqueueAsync((node + 1) % 4);
            Assert.Equal(id, Assert.Single(await waiting).Id);
        }
    }

    [Fact]
    public async Task Waiting_pulls_and_leases_outlive_the_leader()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int other = (leader + 1) % 3;
        string leased = await cluster.EnqueueAsync(other, body: "held");
        Assert.Single(await PullAsync(cluster, other, "lease=1h&wait=1m"));
        Task<List<PulledJob>> waiting = PullAsync(cluster, other, "lease=1h&wait=1m");
        await cluster.UntilPullsWaitAsync(1);

        await cluster.CrashAsync(leader);
        string next = await cluster.EnqueueAsync(other, body: "next");

        Assert.Equal(next, Assert.Single(await waiting).Id);
        Assert.Empty(await PullAsync(cluster, other, ""));
        using HttpResponseMessage acknowledged = await cluster.Http.PostAsync(
            cluster.Api(other, "/ack"), new StringContent($"[\"{leased}\",\"{next}\"]"));
        Assert.Equal([leased, next], acknowledged.Read(ApiJson.Default.ListString));
    }

    [Fact]
    public async Task A_pull_that_lost_the_race_for_a_result_gets_the_next_one()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        Task<List<PulledJob>>[] waiting = [.. Enumerable.Range(0, 6).Select(i => PullAsync(cluster, i % 3, "wait=1m"))];
        await cluster.UntilPullsWaitAsync(6);
        await cluster.Http.PostAsync(cluster.Api(0, "/jobs"), new StringContent(
            string.Concat(Enumerable.Range(0, 20).Select(i => $"{{\"text\":\"{i}\",\"iterations\":1}}\n"))));
        await Wait.UntilAsync(
            () => waiting.Where(pull => pull.IsCompleted).Sum(pull => pull.Result.Count) == 20, "the results are taken");

        for (int left = waiting.Count(pull => !pull.IsCompleted); left > 0; left--)
        {
            await cluster.UntilPullsWaitAsync(left);
            string id = await cluster.EnqueueAsync(left % 3);
            await Wait.UntilAsync(() => waiting.Count(pull => !pull.IsCompleted) == left - 1, "one pull gets it");
            Assert.Contains(waiting, pull => pull.IsCompleted && pull.Result.Any(job => job.Id == id));
        }
    }

    [Fact]
    public async Task A_pull_whose_lease_has_ended_can_wait_with_the_same_key_without_growing_the_log()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        string first = await cluster.EnqueueAsync(0);
        Assert.Equal(first, Assert.Single(await PullAsync(cluster, 0, "lease=1m", "one")).Id);
        cluster.Clock.Skip(TimeSpan.FromMinutes(2));
        Assert.Equal(first, Assert.Single(await PullAsync(cluster, 0, "lease=1h", "one")).Id);
        Assert.Equal(first, Assert.Single(await PullAsync(cluster, 0, "lease=1h", "one")).Id);
        await cluster.Http.PostAsync(cluster.Api(0, "/ack"), new StringContent($"[\"{first}\"]"));
        long before = cluster.JobsOf(0).AppliedIndex;

        Task<List<PulledJob>> waiting = PullAsync(cluster, 0, "lease=1h&wait=1m", "one");
        for (int second = 0; second < 3; second++)
        {
            // A pull that kept retrying would never come to wait.
            await cluster.UntilPullsWaitAsync(1);
            cluster.Clock.Skip(TimeSpan.FromSeconds(1));
        }

        await cluster.UntilPullsWaitAsync(1);
        Assert.InRange(cluster.JobsOf(0).AppliedIndex - before, 0, 5);
        string next = await cluster.EnqueueAsync(0, body: "next");
        Assert.Equal(next, Assert.Single(await waiting).Id);
    }

    private static async Task<List<PulledJob>> PullAsync(
        ClusterUnderTest cluster, int node, string query, string? key = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, cluster.Api(node, $"/pullCompleted?top=10&{query}"));
        request.Headers.Add(ApiHeaders.IdempotencyKey, key is null ? [] : [key]);
        return (await cluster.Http.SendAsync(request)).Read(ApiJson.Default.ListPulledJob);
    }
}
