using JobNode.Api;
using JobNode.Api.Status;
using static JobNode.Tests.Support.TestStatus;

namespace JobNode.Tests.Api.Status;

public sealed class VerdictChangeDetectorTests
{
    private static readonly ClusterStatus Well = StatusOf(Node("a", "leader"), Node("b"), Node("c"));

    private readonly VerdictChangeDetector _changes = new();

    public VerdictChangeDetectorTests() => Assert.Equal(["Well Status: All is well."], Detect(Well));

    [Fact]
    public void Each_change_is_one_event_with_its_reasons()
    {
        Assert.Equal(
            ["Concern Status: Needs attention. The cluster is available. b: The disk is slow."],
            Detect(StatusOf(Node("a", "leader"), Node("b") with { Warnings = ["The disk is slow."] }, Node("c"))));
        Assert.StartsWith(
            "Concern Status: One more failure stops the cluster. ",
            Assert.Single(Detect(StatusOf(Node("a", "leader"), Node("b"), Unreachable("c")))));
        Assert.StartsWith(
            "Down Status: Stopped. ",
            Assert.Single(Detect(StatusOf(Node("a"), Unreachable("b"), Unreachable("c")) with { Leader = null })));
        Assert.Equal(["Well Status: All is well."], Detect(Well));
    }

    [Fact]
    public void Neither_an_election_nor_the_work_left_is_a_change()
    {
        Assert.Empty(Detect(Well with { Leader = null }, samples: 2));
        Assert.Empty(Detect(Well with { Queue = new(40, 2, 7, 0, 0), EtaSeconds = 50 }));
    }

    [Fact]
    public void A_worker_reports_no_verdict_because_it_does_not_see_the_other_workers() =>
        Assert.Empty(Detect(StatusOf(Node("d", "worker"), Node("a", "leader"), Node("b"), Unreachable("c"))));

    private string[] Detect(ClusterStatus status, int samples = 5) =>
    [
        .. Enumerable.Range(0, samples).Select(_ => _changes.Detect(status, default)).OfType<ClusterEvent>()
            .Select(found => $"{found.Kind} {found.Text}"),
    ];
}
