using JobNode.Api;
using JobNode.Api.Status;
using static JobNode.Tests.Api.TestStatus;

namespace JobNode.Tests.Api;

public sealed class StatusChangesTests
{
    private readonly StatusChanges _changes = new();

    public StatusChangesTests() => See(
        ["a is the leader now", "New jobs are accepted"], Node("a", "leader"), Node("b"), Node("c"), Node("d", "worker"));

    [Fact]
    public void A_lost_node_and_its_return_are_reported_once()
    {
        See(["c does not answer"], Node("a", "leader"), Node("b"), Silent("c"), Node("d", "worker"));
        See([], Node("a", "leader"), Node("b"), Silent("c"), Node("d", "worker"));
        See(["c is back"], Node("a", "leader"), Node("b"), Node("c"), Node("d", "worker"));
    }

    [Fact]
    public void A_node_that_was_shut_down_is_not_reported_as_lost() => See(
        ["c has stopped"], Node("a", "leader"), Node("b"), Silent("c") with { Draining = true }, Node("d", "worker"));

    [Fact]
    public void A_new_leader_is_reported_but_not_the_nodes_that_it_has_yet_to_hear_from()
    {
        See([], StatusOf(Silent("a"), Node("b"), Node("c")) with { Leader = null }, answers: 2);
        See(["b is the leader now"], StatusOf(Silent("a"), Node("b", "leader"), Node("c")), answers: 2);
        See(["a does not answer"], Silent("a"), Node("b", "leader"), Node("c"), Node("d", "worker"));
    }

    [Fact]
    public void A_worker_that_replaces_a_voter_is_reported_like_the_voter() => See(
        ["c is no longer a member", "d is now a voter"], Node("a", "leader"), Node("b"), Node("d"));

    [Fact]
    public void New_nodes_new_addresses_and_nodes_that_lost_their_data_are_told_apart() => See(
        ["b has moved from b1 to b2", "e has joined", "c is a new node, id2. It replaces c"],
        Node("a", "leader"),
        Node("b") with { Address = "b2" },
        Node("d", "worker"),
        Node("e"),
        Node("c") with { Id = "id2" },
        Silent("c"));

    [Fact]
    public void The_log_says_why_new_jobs_are_refused_and_when_they_are_accepted_again()
    {
        ClusterStatus well = StatusOf(Node("a", "leader"), Node("b"), Node("c"), Node("d", "worker"));
        See(["New jobs are refused. The disk is full."], well with { Node = well.Node with { Refusal = "The disk is full." } });
        See(["New jobs are accepted"], well);
        See(
            ["b does not answer", "c does not answer", "New jobs are refused. There is no leader."],
            StatusOf(Node("a"), Silent("b"), Silent("c"), Node("d", "worker")) with { Leader = null });
    }

    [Fact]
    public void A_node_that_has_just_started_reports_those_that_are_down()
    {
        var changes = new StatusChanges();
        ClusterStatus status = StatusOf(Node("a", "leader"), Silent("b"), Node("c"));
        Assert.Equal(
            ["a is the leader now", "b does not answer", "New jobs are accepted"],
            Enumerable.Range(0, 5).SelectMany(_ => changes.Detect(status, default)).Select(found => found.Text));
    }

    [Fact]
    public void A_node_that_loses_its_leader_right_after_its_start_says_that_jobs_are_refused()
    {
        var changes = new StatusChanges();
        ClusterStatus well = StatusOf(Node("a", "leader"), Node("b"));
        IEnumerable<ClusterStatus> seen = [well, .. Enumerable.Repeat(well with { Leader = null }, 5)];
        Assert.Contains(
            "New jobs are refused. There is no leader.",
            seen.SelectMany(status => changes.Detect(status, default)).Select(found => found.Text));
    }

    private void See(string[] events, params MemberStatus[] nodes) => See(events, StatusOf(nodes));

    private void See(string[] events, ClusterStatus status, int answers = 5) => Assert.Equal(
        events.Order(),
        Enumerable.Range(0, answers).SelectMany(_ => _changes.Detect(status, default)).Select(found => found.Text).Order());
}
