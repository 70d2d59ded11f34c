using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Client.Api;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>A cluster stays available, whatever happens to one of its voters.</summary>
[SystemTest]
public sealed class RecoveryTests : IDisposable
{
    private readonly ManualResetEventSlim _unblock = new();

    [Fact]
    public async Task A_leader_whose_raft_is_stuck_does_not_block_the_cluster()
    {
        await using var cluster = new ClusterUnderTest(5);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        int stuck = await cluster.WaitForLeaderAsync();

        // The leader still accepts messages, but blocks in a callback while it steps down.
        cluster.Get<IRaftCluster>(stuck).LeadershipToken.Register(_unblock.Wait);
        _ = Task.Run(() => cluster.Get<IRaftCluster>(stuck).ResignAsync(default).AsTask());
        cluster.UseRealTimeouts();

        // With real timeouts, the first winner may lose the next election.
        await Wait.UntilAsync(
            async () => cluster.Leader() is >= 0 and int leader && leader != stuck
                && await cluster.StatusAsync(stuck) is { Node.IsLeader: false } status
                && status.Leader == $"{cluster.OptionsOf(leader).Listen}",
            () => $"the old leader follows a new one\n{cluster.Describe()}");
        await cluster.EnqueueAsync(stuck);
        using (HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(stuck, "/jobs")))
        {
            Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        }

        await Task.WhenAll(cluster.StartAsync(3), cluster.StartAsync(4));
        await Wait.UntilAsync(
            () => cluster.Running.Count(node => cluster.VotersOf(node).Length == 5) == 4,
            "two more nodes are promoted");
        await cluster.StopAsync(await cluster.WaitForLeaderAsync());
        await cluster.EnqueueAsync(cluster.Running.Last());
        _unblock.Set();
    }

    [Fact]
    public async Task A_voter_whose_leader_vanishes_in_the_middle_of_a_snapshot_votes_for_the_next_one()
    {
        await using ClusterUnderTest cluster = WithSmallLogs();
        int lagging = await StopVoterAsync(cluster);
        cluster.Network.VanishesWithSnapshot = true;
        await cluster.StartAsync(lagging);
        await Wait.UntilAsync(() => cluster.Network.HasSentSnapshot, "the leader sends a snapshot");

        cluster.UseRealTimeouts();
        await cluster.EnqueueAsync(lagging);
    }

    [Fact]
    public async Task A_node_that_leads_without_a_majority_does_not_call_itself_the_leader_even_while_it_sends_a_snapshot()
    {
        await using ClusterUnderTest cluster = WithSmallLogs();
        int lagging = await StopVoterAsync(cluster);
        cluster.Network.HangOnSnapshotPort = cluster.PortOf(lagging);
        await cluster.StartAsync(lagging);
        await Wait.UntilAsync(() => cluster.Network.HasSentSnapshot, "the leader sends a snapshot");

        int leader = await cluster.WaitForLeaderAsync();
        await cluster.StopAsync(3 - lagging - leader);
        cluster.UseRealTimeouts();
        await Wait.UntilAsync(
            async () => await cluster.StatusAsync(leader) is { Leader: null, Node.Role: Roles.Voter },
            () => "the leader knows that it lost its majority");
        using HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(leader, "/jobs"));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, response.StatusCode);
    }

    [Fact]
    public async Task A_node_that_cannot_reach_the_leader_rejects_reads_instead_of_retrying_forever()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int other = (leader + 1) % 3;
        cluster.Network.Cut(cluster.PortOf(leader), cluster.PortOf(other));

        // The others may elect a leader that this node can reach. Either way, the request must not hang.
        using HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(other, "/jobs"));
        Assert.True(response.StatusCode is HttpStatusCode.OK or HttpStatusCode.ServiceUnavailable, $"{response.StatusCode}");
    }

    public void Dispose()
    {
        _unblock.Set();
        _unblock.Dispose();
    }

    private static ClusterUnderTest WithSmallLogs() =>
        new(3, adapt: (options, _) => options with { EntriesPerSnapshot = 20, JournalSegmentBytes = 1_000 });

    /// <summary>Stops a follower, and writes until the others have compacted the entries that it lacks.</summary>
    private static async Task<int> StopVoterAsync(ClusterUnderTest cluster)
    {
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int lagging = (leader + 1) % 3;
        await cluster.StopAsync(lagging);
        for (int job = 0; job < 100; job++)
        {
            await cluster.EnqueueAsync(leader);
        }

        return lagging;
    }
}
