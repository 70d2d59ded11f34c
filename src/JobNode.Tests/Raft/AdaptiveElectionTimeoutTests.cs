using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Tests.Cluster;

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
}
