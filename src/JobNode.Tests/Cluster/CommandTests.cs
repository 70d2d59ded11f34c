using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Api.Endpoints;

namespace JobNode.Tests.Cluster;

/// <summary>Tests how calls are answered if there is no majority, or if they reach the wrong node.</summary>
public sealed class CommandTests
{
    [Fact]
    public async Task A_job_written_by_a_leader_that_was_then_isolated_is_not_reported_as_refused()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.AssertEqualAsync();
        int leader = await cluster.WaitForLeaderAsync();
        long LastEntry(int node) => cluster.Get<IRaftCluster>(node).AuditTrail.LastEntryIndex;
        long before = cluster.Running.Max(LastEntry);

        // No messages arrive any more, but the leader has not noticed yet.
        cluster.Network.DelayMs = 1_000_000;
        using var body = new StringContent("x");
        Task<HttpResponseMessage> call = cluster.Http.PutAsync(cluster.Api(leader, "/enqueue?iterations=1"), body);
        await ClusterUnderTest.UntilAsync(
            () => (leader = cluster.Running.FirstOrDefault(node => LastEntry(node) > before, -1)) >= 0,
            "the job is in the leader's log");
        cluster.Network.Cut(cluster.OptionsOf(leader).ClusterListen.Port);

        using HttpResponseMessage answer = await call;
        Assert.Contains("/problems/outcome-unknown", await answer.Content.ReadAsStringAsync());
    }

    [Fact]
    public async Task A_command_that_the_leader_cannot_write_does_not_block_the_next_ones()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int follower = (leader + 1) % 3;
        await cluster.EnqueueAsync(follower);

        // The leader refuses to write entries in a term that it was not elected for.
        var log = cluster.Get<IPersistentState>(leader);
        long term = log.Term;
        await log.UpdateTermAsync(term + 1, resetLastVote: false);
        Task<HttpResponseMessage> call = PutAsync();
        await Task.Delay(500);
        if (log.Term == term + 1)
        {
            // Otherwise, there was an election meanwhile, and the new term must stay.
            await log.UpdateTermAsync(term, resetLastVote: false);
        }

        Assert.Equal(HttpStatusCode.OK, (await call).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await PutAsync()).StatusCode);

        Task<HttpResponseMessage> PutAsync() =>
            cluster.Http.PutAsync(cluster.Api(follower, "/enqueue?iterations=1"), new StringContent("x"));
    }

    [Fact]
    public async Task Only_the_leader_answers_forwarded_calls()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        var answers = new List<HttpStatusCode>();
        foreach (int node in cluster.Running)
        {
            using var call = new HttpRequestMessage(
                HttpMethod.Get, $"http://{cluster.OptionsOf(node).ClusterListen}{LeaderProxy.Prefix}/jobs")
            {
                Version = HttpVersion.Version20,
                VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            };
            using HttpResponseMessage answer = await cluster.Http.SendAsync(call);
            answers.Add(answer.StatusCode);
        }

        // The leader answers, and the others say that they are not the leader.
        Assert.Contains(HttpStatusCode.MisdirectedRequest, answers);
        Assert.Empty(answers.Except([HttpStatusCode.MisdirectedRequest, HttpStatusCode.OK]));
    }
}
