using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Tests.Scheduler;

public sealed class ClusterThroughputTests
{
    /// <summary>Two threads with four lanes each. Two chains in a thread are hardly faster than one.</summary>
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
    public void A_node_is_as_fast_as_its_kernels_are_with_that_many_chains(int chains, double rate) =>
        Assert.Equal(rate, new ClusterThroughput([_node]).RateOf(chains), tolerance: 10.0);

    [Fact]
    public void A_node_that_does_not_report_the_speed_of_some_lanes_is_taken_to_keep_that_of_one()
    {
        var old = new Member(_node);
        old.LaneShares.Clear();
        Assert.Equal(15_000_000, new ClusterThroughput([old]).RateOf(3));
        Assert.Equal(20_000_000, new ClusterThroughput([old]).RateOf(8));
        Assert.Equal(30_000_000, new ClusterThroughput([old, _node]).RateOf(6), tolerance: 10.0);
    }
}
