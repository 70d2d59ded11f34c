using JobNode.Hashing;
using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Tests.Scheduler;

public sealed class ClusterThroughputTests
{
    /// <summary>Two threads with four lanes each. Two chains on one thread have barely more throughput than one.</summary>
    private static readonly Member _node = new()
    {
        Threads = 2,
        Lanes = 8,
        FullRate = 20_000_000,
        ChainRate = 5_000_000,
        LaneShares = { 0.5f, 0.6f, 0.8f, 1 },
    };

    [Theory]
    [InlineData(1, 5_000_000)]
    [InlineData(2, 10_000_000)]
    [InlineData(3, 11_000_000)]
    [InlineData(4, 12_000_000)]
    [InlineData(8, 20_000_000)]
    public void Node_throughput_follows_the_kernel_speed_for_the_number_of_chains(int chains, double rate) =>
        Assert.Equal(rate, new ClusterThroughput([_node], HashFunction.Sha512).RateOf(chains), tolerance: 10.0);

    [Fact]
    public void A_node_that_reports_no_lane_speeds_is_assumed_to_scale_linearly_up_to_its_full_rate()
    {
        var legacy = new Member(_node);
        legacy.LaneShares.Clear();
        Assert.Equal(15_000_000, new ClusterThroughput([legacy], HashFunction.Sha512).RateOf(3));
        Assert.Equal(20_000_000, new ClusterThroughput([legacy], HashFunction.Sha512).RateOf(8));
        Assert.Equal(30_000_000, new ClusterThroughput([legacy, _node], HashFunction.Sha512).RateOf(6), tolerance: 10.0);
    }
}
