using JobNode.Health;

namespace JobNode.Tests.Health;

public sealed class ProbeScheduleTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly ProbeSchedule _schedule = new();

    [Theory]
    [InlineData(true, 4)]
    [InlineData(false, 6)]
    public void An_idle_leader_probes_before_its_followers_do(bool isLeader, int seconds) =>
        Assert.Equal(seconds, SecondsUntilProbe(_ => new(Pending: 0, Replies: 0, LeaderIndex: 0, isLeader, Nodes: 100)));

    [Theory]
    [InlineData(3, 12)]
    [InlineData(100, 400)]
    public void The_probe_interval_of_a_node_grows_with_the_cluster_size(int nodes, int seconds) =>
        Assert.Equal(
            seconds, SecondsUntilProbe(second => new(Pending: 0, Replies: 0, LeaderIndex: second, IsLeader: false, nodes)));

    [Fact]
    public void A_busy_node_neither_probes_nor_stalls()
    {
        Assert.Null(
            SecondsUntilProbe(second => new(Pending: 50, Replies: second, LeaderIndex: second, IsLeader: true, Nodes: 3)));
        Assert.Equal(TimeSpan.Zero, _schedule.Stall);
    }

    [Fact]
    public void A_stall_outlasts_the_commands_that_revealed_it_and_ends_with_a_reply()
    {
        var waiting = new ProbeSchedule.Sample(Pending: 1, Replies: 0, LeaderIndex: 1, IsLeader: false, Nodes: 3);
        Assert.False(_schedule.Advance(Second, waiting));

        // The client has given up, while other nodes' commands keep committing.
        Assert.True(_schedule.Advance(Second, waiting with { Pending = 0, LeaderIndex = 2 }));
        Assert.Equal(2 * Second, _schedule.Stall);

        Assert.False(_schedule.Advance(Second, waiting with { Pending = 0, Replies = 1, LeaderIndex = 3 }));
        Assert.Equal(TimeSpan.Zero, _schedule.Stall);
    }

    private int? SecondsUntilProbe(Func<int, ProbeSchedule.Sample> sampleAt) =>
        Enumerable.Range(1, 1_000).Cast<int?>().FirstOrDefault(second => _schedule.Advance(Second, sampleAt(second!.Value)));
}
