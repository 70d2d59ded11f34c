using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Extensions;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft;

/// <summary>Fails if a DotNext upgrade renames the private fields that hold its timeouts.</summary>
public sealed class AdaptiveElectionTimeoutTests
{
    [Fact]
    public async Task The_election_timeout_follows_disk_latency()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.InRange(ElectionMs(), RaftSettings.MinElectionMs, RaftSettings.MaxElectionMs);
        AdaptTo(TimeSpan.FromMilliseconds(500));
        Assert.InRange(ElectionMs(), 2000, 4000);
        Assert.Equal(4000, cluster.Get<AdaptiveElectionTimeout>(0).MaxMs);
        AdaptTo(TimeSpan.FromMilliseconds(1));
        Assert.InRange(ElectionMs(), RaftSettings.MinElectionMs, RaftSettings.MaxElectionMs);

        double ElectionMs() => cluster.Get<IRaftCluster>(0).ElectionTimeout.TotalMilliseconds;

        void AdaptTo(TimeSpan writeLatency)
        {
            for (int step = 0; step < 10; step++)
            {
                cluster.Get<RaftNode>(0).AdaptElectionTimeout(writeLatency);
            }
        }
    }

    [Fact]
    public async Task A_follower_gets_a_new_election_timer_once_the_disks_are_fast_again()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.AssertConvergedAsync();
        int follower = (await cluster.WaitForLeaderAsync() + 1) % 3;
        var raft = cluster.Get<RaftNode>(follower);

        // This token is canceled together with the timer.
        CancellationToken following = default;
        await Wait.UntilAsync(
            () => !(following = cluster.Get<IRaftCluster>(follower).ConsensusToken).IsCancellationRequested, "it follows");
        raft.AdaptElectionTimeout(TimeSpan.FromMilliseconds(100));
        await raft.RenewElectionTimerAsync(default);
        Assert.False(following.IsCancellationRequested);

        raft.AdaptElectionTimeout(TimeSpan.Zero);
        await raft.RenewElectionTimerAsync(default);
        Assert.True(following.IsCancellationRequested);
        Assert.False(cluster.Get<IStandbyModeSupport>(follower).Standby);
    }
}
