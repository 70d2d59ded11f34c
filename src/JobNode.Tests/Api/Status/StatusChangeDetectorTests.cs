using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Client.Api;
using static JobNode.Tests.Support.TestStatus;

namespace JobNode.Tests.Api.Status;

public sealed class StatusChangeDetectorTests
{
    private readonly StatusChangeDetector _changes = new();

    public StatusChangeDetectorTests() => AssertEvents(
        ["a is the leader now", "New jobs are accepted"], Node("a", "leader"), Node("b"), Node("c"), Node("d", "worker"));

    [Fact]
    public void A_lost_node_and_its_return_are_reported_once()
    {
        AssertEvents(["c is unreachable"], Node("a", "leader"), Node("b"), Unreachable("c"), Node("d", "worker"));
        AssertEvents([], Node("a", "leader"), Node("b"), Unreachable("c"), Node("d", "worker"));
        AssertEvents(["c is back"], Node("a", "leader"), Node("b"), Node("c"), Node("d", "worker"));
    }

    [Fact]
    public void A_node_that_was_shut_down_is_not_reported_as_lost() => AssertEvents(
        ["c has stopped"], Node("a", "leader"), Node("b"), Unreachable("c") with { Draining = true }, Node("d", "worker"));

    [Fact]
    public void A_new_leader_is_reported_but_not_the_nodes_that_it_has_yet_to_hear_from()
    {
        AssertEvents([], StatusOf(Unreachable("a"), Node("b"), Node("c")) with { Leader = null }, samples: 2);
        AssertEvents(["b is the leader now"], StatusOf(Unreachable("a"), Node("b", "leader"), Node("c")), samples: 2);
        AssertEvents(["a is unreachable"], Unreachable("a"), Node("b", "leader"), Node("c"), Node("d", "worker"));
    }

    [Fact]
    public void A_worker_that_replaces_a_voter_is_reported_like_the_voter() => AssertEvents(
        ["c is no longer a member", "d is now a voter"], Node("a", "leader"), Node("b"), Node("d"));

    [Fact]
    public void Joined_moved_and_replaced_nodes_are_distinguished() => AssertEvents(
        ["b has moved from b1 to b2", "e has joined", "c is a new node, id2. It replaces c"],
        Node("a", "leader"),
        Node("b") with { Address = "b2" },
        Node("d", "worker"),
        Node("e"),
        Node("c") with { Id = "id2" },
        Unreachable("c"));

    [Fact]
    public void The_log_says_why_new_jobs_are_rejected_and_when_they_are_accepted_again()
    {
        ClusterStatus well = StatusOf(Node("a", "leader"), Node("b"), Node("c"), Node("d", "worker"));
        AssertEvents(
            ["New jobs are refused. The disk is full."], well with { Node = well.Node with { Refusal = "The disk is full." } });
        AssertEvents(["New jobs are accepted"], well);
        AssertEvents(
            ["b is unreachable", "c is unreachable", "New jobs are refused. There is no leader."],
            StatusOf(Node("a"), Unreachable("b"), Unreachable("c"), Node("d", "worker")) with { Leader = null });
    }

    [Fact]
    public void A_node_that_has_just_started_reports_those_that_are_down()
    {
        var changes = new StatusChangeDetector();
        ClusterStatus status = StatusOf(Node("a", "leader"), Unreachable("b"), Node("c"));
        Assert.Equal(
            ["a is the leader now", "b is unreachable", "New jobs are accepted"],
            Enumerable.Range(0, 5).SelectMany(_ => changes.Detect(status, default)).Select(found => found.Text));
    }

    [Fact]
    public void A_node_that_has_started_during_an_outage_takes_only_later_workers_for_new()
    {
        var changes = new StatusChangeDetector();
        ClusterStatus stopped = StatusOf(Node("a"), Unreachable("b"), Unreachable("c")) with { Leader = null };
        MemberStatus[] voters = [Node("a", "leader"), Node("b"), Node("c")];
        IEnumerable<ClusterStatus> seen =
        [
            .. Enumerable.Repeat(stopped, 20),
            .. Enumerable.Repeat(StatusOf(voters), 2),
            .. Enumerable.Repeat(StatusOf([.. voters, Node("d", "worker")]), 5),
            .. Enumerable.Repeat(StatusOf([.. voters, Node("d", "worker"), Node("e", "worker")]), 5),
        ];
        Assert.Equal(
            ["e has joined"],
            seen.SelectMany(status => changes.Detect(status, default)).Select(found => found.Text)
                .Where(text => text.EndsWith("has joined", StringComparison.Ordinal)));
    }

    [Fact]
    public void A_node_that_loses_its_leader_right_after_startup_reports_that_jobs_are_rejected()
    {
        var changes = new StatusChangeDetector();
        ClusterStatus well = StatusOf(Node("a", "leader"), Node("b"));
        IEnumerable<ClusterStatus> seen = [well, .. Enumerable.Repeat(well with { Leader = null }, 5)];
        Assert.Contains(
            "New jobs are refused. There is no leader.",
            seen.SelectMany(status => changes.Detect(status, default)).Select(found => found.Text));
    }

    private void AssertEvents(string[] events, params MemberStatus[] nodes) => AssertEvents(events, StatusOf(nodes));

    private void AssertEvents(string[] events, ClusterStatus status, int samples = 5) => Assert.Equal(
        events.Order(),
        Enumerable.Range(0, samples).SelectMany(_ => _changes.Detect(status, default)).Select(found => found.Text).Order());
}
