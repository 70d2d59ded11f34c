using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Health;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Raft;

/// <summary>Fails if an update of DotNext renames the private fields that hold its time-outs.</summary>
public sealed class AdaptiveElectionTimeoutTests
{
    [Fact]
    public async Task An_election_takes_longer_while_disks_are_slow()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.Get<Watchdog>(0).StopAsync(default);
        Assert.InRange(ElectionMs(), RaftSettings.MinElectionMs, RaftSettings.MaxElectionMs);
        FollowFor(TimeSpan.FromMilliseconds(500));
        Assert.InRange(ElectionMs(), 2000, 4000);
        Assert.Equal(4000, cluster.Get<AdaptiveElectionTimeout>(0).MaxMs);
        FollowFor(TimeSpan.FromMilliseconds(1));
        Assert.InRange(ElectionMs(), RaftSettings.MinElectionMs, RaftSettings.MaxElectionMs);

        double ElectionMs() => cluster.Get<IRaftCluster>(0).ElectionTimeout.TotalMilliseconds;

        void FollowFor(TimeSpan write)
        {
            for (int step = 0; step < 10; step++)
            {
                cluster.Get<RaftNode>(0).AdaptElectionTimeout(write);
            }
        }
    }
}
