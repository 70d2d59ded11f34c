using JobNode.Harness;
using JobNode.Membership.Reports;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

public sealed class CalmTests
{
    [Fact]
    public async Task Silence_deposes_no_leader_and_makes_no_node_suspect_until_the_test_asks_for_real_timeouts()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await cluster.AssertConvergedAsync();
        int leader = await cluster.WaitForLeaderAsync();
        CancellationToken leading = cluster.Get<RaftNode>(leader).LeadershipToken;

        // No request reaches a follower. Real time: DotNext's election timer uses the system clock.
        Task never = new TaskCompletionSource().Task;
        cluster.Network.Hold = request => request.RequestUri!.Port == cluster.PortOf(leader) ? Task.CompletedTask : never;
        await RealTime.DelayAsync(2 * RaftSettings.MaxElectionMs);
        cluster.Clock.Skip(TimeSpan.FromHours(1));
        await RealTime.DelayAsync(RaftSettings.MaxElectionMs);

        Assert.False(leading.IsCancellationRequested);
        Assert.All(cluster.Running, node => Assert.Equal(cluster.Get<VoterSet>(leader).Self, cluster.Get<RaftNode>(node).Leader));
        Assert.Equal(3, cluster.Get<ClusterView>(leader).Nodes.Count(node => node.IsWillingToVote));

        cluster.UseRealTimeouts();
        await Wait.UntilAsync(() => leading.IsCancellationRequested, "the leader steps down");
    }
}
