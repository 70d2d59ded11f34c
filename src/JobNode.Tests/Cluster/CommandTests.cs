using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Api.Proxying;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>Responses to requests that find no quorum or reach the wrong node.</summary>
[SystemTest]
public sealed class CommandTests
{
    [Fact]
    public async Task A_job_written_by_a_leader_that_was_then_isolated_is_not_reported_as_rejected()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.AssertConvergedAsync();
        int leader = await cluster.WaitForLeaderAsync();
        long LastEntry(int node) => cluster.Get<IRaftCluster>(node).AuditTrail.LastEntryIndex;
        long before = cluster.Running.Max(LastEntry);

        // Messages stop arriving, but the leader has not noticed yet.
        cluster.Network.DelayMs = 1_000_000;
        using var body = new StringContent("x");
        Task<HttpResponseMessage> request = cluster.Http.PutAsync(cluster.Api(leader, "/enqueue?iterations=1"), body);
        await Wait.UntilAsync(
            () => (leader = cluster.Running.FirstOrDefault(node => LastEntry(node) > before, -1)) >= 0,
            "the job is in the leader's log");
        cluster.Network.Cut(cluster.PortOf(leader));

        using HttpResponseMessage response = await request;
        Assert.Contains("/problems/outcome-unknown", await response.Content.ReadAsStringAsync());
    }

    [Fact]
    public async Task A_command_that_the_leader_cannot_write_does_not_block_the_next_ones()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int follower = (leader + 1) % 3;
        await cluster.EnqueueAsync(follower);

        // The leader does not append entries in a term that it was not elected for.
        RaftLog log = cluster.Get<RaftLog>(leader);
        log.ChangeTerm(log.Term + 1, keepsVote: true);
        for (int attempt = 0; attempt < 2; attempt++)
        {
            await Assert.ThrowsAsync<LeaderLostException>(() => cluster.Get<Proposer>(leader).ProposeAsync([], default));
        }

        Task<HttpResponseMessage> request = PutAsync();
        await cluster.Get<RaftNode>(leader).ResignAsync(default);
        Assert.Equal(HttpStatusCode.OK, (await request).StatusCode);

        Task<HttpResponseMessage> PutAsync() =>
            cluster.Http.PutAsync(cluster.Api(follower, "/enqueue?iterations=1"), new StringContent("x"));
    }

    [Fact]
    public async Task Only_the_leader_serves_forwarded_requests()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        var statuses = new List<HttpStatusCode>();
        foreach (int node in cluster.Running)
        {
            using var request = new HttpRequestMessage(
                HttpMethod.Get, $"http://{cluster.OptionsOf(node).ClusterListen}{LeaderProxy.Prefix}/jobs")
            {
                Version = HttpVersion.Version20,
                VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            };
            using HttpResponseMessage response = await cluster.Http.SendAsync(request);
            statuses.Add(response.StatusCode);
        }

        // The leader serves the request, and the followers reject it as misdirected.
        Assert.Contains(HttpStatusCode.MisdirectedRequest, statuses);
        Assert.Empty(statuses.Except([HttpStatusCode.MisdirectedRequest, HttpStatusCode.OK]));
    }
}
