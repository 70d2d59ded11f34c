using JobNode.Api.Status;
using JobNode.Hashing;
using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Tests.Api.Status;

public sealed class WorkEstimateTests
{
    private static readonly Member Node = new() { Threads = 1, Lanes = 4, FullRate = 20e6, ChainRate = 5e6 };

    [Theory]
    [InlineData(1, 200)]
    [InlineData(8, 200)]
    [InlineData(9, 400)]
    [InlineData(800, 20_000)]
    public void Jobs_take_a_round_for_each_time_that_they_fill_the_lanes(ulong jobs, double seconds)
    {
        var estimate = WorkEstimate.Of(
            new() { Members = { Node, Node } }, HashFunction.Sha512, jobs, 1_000_000_000, RecheckRule.Never);
        Assert.Equal(seconds, estimate.Seconds!.Value, tolerance: 1.0);
    }

    [Fact]
    public void Nodes_that_get_no_jobs_do_not_count()
    {
        Member[] nodes = [new(Node) { IsUnreachable = true }, new(Node) { Quarantine = "wrong" }, new(Node) { Draining = true }];
        Assert.Null(WorkEstimate.Of(new() { Members = { nodes } }, HashFunction.Sha512, 1, 1, RecheckRule.Never).Seconds);
    }

    [Theory]
    [InlineData(4, true)]
    [InlineData(5, false)]
    public void Paused_jobs_do_not_compete(ulong paused, bool isBusy) =>
        Assert.Equal(
            isBusy, WorkEstimate.Of(new() { Pending = 5, Paused = paused }, HashFunction.Sha512, 1, 1, RecheckRule.Never).IsBusy);
}
