using JobNode.Health;

namespace JobNode.Tests.Health;

public sealed class CommitProbeTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly CommitProbe _probe = new();

    [Theory]
    [InlineData(true, 4)]
    [InlineData(false, 6)]
    public void A_node_that_sees_no_commit_probes_and_the_leader_first(bool isLeader, int seconds) =>
        Assert.Equal(seconds, SecondsUntilProbe(_ => new(Pending: 0, Replies: 0, LeaderIndex: 0, isLeader, Nodes: 100)));

    [Theory]
    [InlineData(3, 12)]
    [InlineData(100, 400)]
    public void A_node_checks_its_own_path_the_less_often_the_more_nodes_there_are(int nodes, int seconds) =>
        Assert.Equal(seconds, SecondsUntilProbe(second => new(Pending: 0, Replies: 0, LeaderIndex: second, IsLeader: false, nodes)));

    [Fact]
    public void A_busy_node_neither_probes_nor_stalls()
    {
        Assert.Null(SecondsUntilProbe(second => new(Pending: 50, Replies: second, LeaderIndex: second, IsLeader: true, Nodes: 3)));
        Assert.Equal(TimeSpan.Zero, _probe.Stall);
    }

    [Fact]
    public void A_stall_outlasts_the_commands_that_showed_it_and_ends_with_an_answer()
    {
        var waiting = new CommitProbe.Sample(Pending: 1, Replies: 0, LeaderIndex: 1, IsLeader: false, Nodes: 3);
        Assert.False(_probe.Advance(Second, waiting));

        // The client has given up, and the commands of other nodes are committed.
        Assert.True(_probe.Advance(Second, waiting with { Pending = 0, LeaderIndex = 2 }));
        Assert.Equal(2 * Second, _probe.Stall);

        Assert.False(_probe.Advance(Second, waiting with { Pending = 0, Replies = 1, LeaderIndex = 3 }));
        Assert.Equal(TimeSpan.Zero, _probe.Stall);
    }

    private int? SecondsUntilProbe(Func<int, CommitProbe.Sample> sampleAt) =>
        Enumerable.Range(1, 1_000).Cast<int?>().FirstOrDefault(second => _probe.Advance(Second, sampleAt(second!.Value)));
}
