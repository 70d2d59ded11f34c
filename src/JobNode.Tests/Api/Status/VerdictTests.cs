using System.Text.Json;
using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Cli.Operations;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using static JobNode.Tests.Support.TestStatus;

namespace JobNode.Tests.Api.Status;

public sealed class VerdictTests
{
    private const string CIsUnreachable = " c is unreachable. Restart jobnode there.";
    private const string AtRisk =
        "One more failure stops the cluster. No jobs to do. The cluster needs 2 of its 3 voters, and has none to spare.";

    [Fact]
    public void An_idle_cluster_is_well() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Node("c")),
        ClusterHealth.Well,
        "All is well. No jobs to do. 3 nodes; any one of them can fail.");

    [Fact]
    public void A_cluster_that_lacks_a_voter_although_it_has_a_worker_is_not_well() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Node("c", "worker")),
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available. The loss of either voter stops the cluster. The cluster has 2 "
        + "voters, and should have 3. A node becomes a voter once it has copied the jobs. If this lasts, the leader's log says "
        + "why.");

    [Fact]
    public void Two_voters_are_well_but_are_told_that_neither_may_fail()
    {
        const string Pair = "All is well. No jobs to do. 2 nodes. The loss of either voter stops the cluster.";
        ClusterStatus status = StatusOf(Node("a", "leader"), Node("b"));

        AssertVerdict(status, ClusterHealth.Well, Pair);
        AssertVerdict(status with { StoppedPartner = "b:5001" }, ClusterHealth.Well, Pair);
        AssertVerdict(status with { AbsentPeers = ["c:5001"] }, ClusterHealth.Well, $"{Pair} c:5001 in --peers is absent.");
        AssertVerdict(
            status with { AbsentPeers = ["c:5001"], AbsentPeerProblem = "no such name." },
            ClusterHealth.Well,
            $"{Pair} c:5001 in --peers is absent: no such name.");
    }

    [Theory]
    [InlineData("voter")]
    [InlineData("worker")]
    public void A_cluster_port_on_loopback_hides_its_symptoms(string role)
    {
        MemberStatus node = role == "voter" ? Node("c") with { EntriesBehind = 9 } : Node("c", role) with { CannotVote = "No." };

        ClusterStatus status = StatusOf(Node("a", "leader"), Node("b"), node with { OnLoopback = true, Warnings = ["Cause."] });

        Assert.Equal(["c: Cause."], status.Verdict.Findings);
    }

    [Theory]
    [InlineData("Cause.", false)]
    [InlineData(null, true)]
    public void A_lagging_voter_is_told_to_check_its_disk_unless_the_leader_cannot_call_it(string? problem, bool isTold)
    {
        MemberStatus voter = Node("c") with { EntriesBehind = 9, Warnings = ["Cause."], AddressProblem = problem };

        Verdict verdict = StatusOf(Node("a", "leader"), Node("b"), voter).Verdict;

        Assert.True(verdict.Urgent);
        Assert.Contains("c: Cause.", verdict.Findings);
        Assert.Equal(isTold, $"{verdict}".Contains("Check its disk"));
    }

    [Theory]
    [InlineData("Cause.", "c: Cause.")]
    [InlineData(null, "c cannot become a voter: it is silent.")]
    public void A_failed_promotion_is_listed_unless_the_leader_cannot_call_that_worker(string? problem, string finding)
    {
        string[] warnings = problem is null ? [] : [problem];
        MemberStatus node = Node("c", "worker") with { CannotVote = "it is silent.", Warnings = warnings };

        Verdict verdict = StatusOf(Node("a", "leader"), Node("b"), node with { AddressProblem = problem }).Verdict;

        Assert.Equal(["The cluster has 2 voters, and should have 3.", finding], verdict.Findings);
    }

    [Theory]
    [InlineData("no_quorum", "Stopped")]
    [InlineData("no_leader", "Stalled")]
    public void A_stall_is_the_headline_unless_it_is_known_why_there_is_no_leader(string condition, string headline)
    {
        ClusterStatus status = StatusOf(Node("a"), Node("b"), Node("c"));
        NodeStatus node = status.Node with { State = "noQuorum", Condition = condition, Stalled = true };

        Assert.Equal(headline, (status with { Leader = null, Node = node }).Verdict.Headline);
    }

    [Fact]
    public void A_leader_on_loopback_is_the_headline_unless_it_is_the_sole_voter()
    {
        const string Headline = "The other nodes cannot reach the leader";
        MemberStatus leader = Node("a", "leader") with { OnLoopback = true };

        Assert.StartsWith(Headline, StatusOf(leader, Node("b") with { Alive = false }).Verdict.Headline);
        Assert.DoesNotContain(Headline, StatusOf(leader).Verdict.Headline);
        Assert.DoesNotContain(Headline, StatusOf(Node("a", "leader"), Node("b") with { OnLoopback = true }).Verdict.Headline);
    }

    [Theory]
    [InlineData(false, "Only 1 of 3 voters are reachable")]
    [InlineData(true, "Too few of the voters can elect a leader")]
    public void Without_a_leader_a_lagging_voter_still_counts_as_reachable(bool isSecondAlive, string problem)
    {
        ClusterStatus status = StatusOf(
            Node("a") with { EntriesBehind = 9 }, Node("b") with { Alive = isSecondAlive }, Node("c") with { Alive = false });

        Assert.StartsWith($"Stopped. {problem}", $"{(status with { Leader = null }).Verdict}");
    }

    [Fact]
    public void A_leader_on_loopback_does_not_blame_the_nodes_that_cannot_call_it()
    {
        ClusterStatus status = StatusOf(Node("a", "leader") with { OnLoopback = true }, Node("b") with { Alive = false });
        status = status with { Node = status.Node with { Warnings = ["Cause."] } };

        Assert.Equal(["a: Cause."], status.Verdict.Findings);
    }

    [Fact]
    public void A_node_that_is_too_old_for_this_version_is_named() => AssertVerdict(
        StatusOf(Node("a", "leader") with { Version = "0.13.0" }),
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available. a is too old: it runs jobnode 0.13.0, which is older than "
        + "0.35. Stop all nodes and start them with this version, or upgrade the cluster to 0.35 first.");

    [Fact]
    public void A_saturated_leader_is_named_as_the_limit_also_beside_other_problems()
    {
        const string Advice = "keeps only 25.0% of the lanes busy, so more workers would not help. Use a faster leader, "
            + "longer jobs or a second cluster: see docs/sizing.md#large-clusters.";
        AssertVerdict(
            StatusOf(Node("a", "leader")) with { FedShare = 0.25, Queue = new(90, 4, 0, 0, 0) },
            ClusterHealth.Concern,
            $"The leader is the limit. 94 jobs to do. The leader {Advice}");
        AssertVerdict(
            StatusOf(Node("a", "leader"), Node("b"), Unreachable("c")) with { FedShare = 0.25 },
            ClusterHealth.Concern,
            $"{AtRisk}{CIsUnreachable} The leader is the limit. It {Advice}");
    }

    [Fact]
    public void Five_voters_can_lose_two() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Node("c"), Node("d"), Node("e")),
        ClusterHealth.Well,
        "All is well. No jobs to do. 5 nodes; any two of them can fail at once.");

    [Fact]
    public void A_node_that_has_just_started_does_not_claim_that_all_is_well() => AssertVerdict(
        StatusOf(Node("a", "leader")) with { Nodes = [] },
        ClusterHealth.Concern,
        "Starting. This node accepts no jobs until it hears from a leader.");

    [Fact]
    public void The_cluster_is_not_well_until_all_nodes_have_reported() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Node("c") with { ApiAddress = null }),
        ClusterHealth.Concern,
        "Starting. No jobs to do. Not all nodes have reported to the leader yet.");

    [Fact]
    public void Rejecting_new_jobs_takes_precedence_in_the_headline()
    {
        ClusterStatus status = StatusOf(Node("a", "leader"), Node("b"), Unreachable("c"));
        status = status with { Node = status.Node with { Refusal = "A voter is short of memory." } };
        AssertVerdict(
            status,
            ClusterHealth.Concern,
            "New jobs are refused, and one more failure stops the cluster. No jobs to do. A voter is short of memory."
            + CIsUnreachable);

        status = status with { Node = status.Node with { State = "starting", Warnings = ["A voter is short of memory."] } };
        AssertVerdict(status, ClusterHealth.Concern, "New jobs are refused. A voter is short of memory.");
    }

    [Fact]
    public void The_remaining_time_is_part_of_the_verdict() => AssertVerdict(
        StatusOf(Node("a", "leader")) with { Queue = new(40, 2, 7, 0, 0), EtaSeconds = 51.3 },
        ClusterHealth.Well,
        "All is well. About 50 s left. 1 node.");

    [Theory]
    [InlineData(0, "All is well. About 3 h left")]
    [InlineData(5, "All is well. About 3 h left, 5 jobs paused")]
    [InlineData(40, "All is well. 40 jobs paused")]
    public void The_headline_rounds_the_estimate_and_counts_paused_jobs(int paused, string headline) => Assert.Equal(
        headline,
        (StatusOf(Node("a", "leader")) with { Queue = new(40, 0, 0, 0, 0, Paused: paused), EtaSeconds = 11_111 })
            .Verdict.Headline);

    [Theory]
    [InlineData(0, 0, "All is well. No jobs to do, 2 results await a retry")]
    [InlineData(5, 5, "All is well. 5 jobs paused, 2 results await a retry")]
    [InlineData(9, 5, "All is well. 4 jobs to do, 5 jobs paused, 2 results await a retry")]
    public void The_headline_counts_the_results_that_await_a_retry(int pending, int paused, string headline)
    {
        var queue = new QueueStatus(pending, 0, 2, 0, 0, Paused: paused, AwaitingRetry: 2);
        Assert.Equal(headline, (StatusOf(Node("a", "leader")) with { Queue = queue }).Verdict.Headline);
    }

    [Fact]
    public void The_JSON_has_the_health_as_a_word_and_the_headline_in_parts()
    {
        ClusterStatus status = StatusOf(Node("a", "leader")) with { Queue = new(40, 0, 0, 0, 0, Paused: 5), EtaSeconds = 11_111 };
        string json = JsonSerializer.Serialize(status, ApiJson.Default.ClusterStatus);
        Assert.Contains("\"health\":\"well\"", json);
        Assert.Contains("""{"summary":"All is well","work":"About 3 h left","remark":"5 jobs paused"}""", json);
    }

    [Fact]
    public void Without_an_estimate_the_jobs_are_counted() => AssertVerdict(
        StatusOf(Node("a", "leader")) with { Queue = new(40, 2, 7, 0, 0) },
        ClusterHealth.Well,
        "All is well. 42 jobs to do. 1 node.");

    [Fact]
    public void Without_one_voter_of_three_one_more_failure_stops_the_cluster() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Unreachable("c")),
        ClusterHealth.Concern,
        AtRisk + CIsUnreachable);

    [Fact]
    public void A_voter_that_is_behind_counts_as_lost() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Node("c") with { EntriesBehind = 93 }),
        ClusterHealth.Concern,
        AtRisk + " c is 93 log entries behind and not catching "
        + "up. Check its disk and network.");

    [Fact]
    public void A_busy_CPU_is_not_urgent_even_without_a_voter_to_spare() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b") with { Warnings = ["The CPU is busy."] }),
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available. The loss of either voter stops the cluster. "
        + "b: The CPU is busy.");

    [Fact]
    public void Without_one_voter_of_five_there_is_a_margin() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Unreachable("c"), Node("d"), Node("e")),
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available and can lose another voter." + CIsUnreachable);

    [Fact]
    public void An_unreachable_worker_does_not_reduce_the_margin_and_one_that_was_shut_down_is_no_concern()
    {
        MemberStatus[] voters = [Node("a", "leader"), Node("b"), Node("d")];
        AssertVerdict(
            StatusOf([.. voters, Unreachable("c") with { Role = "worker" }]),
            ClusterHealth.Concern,
            "Needs attention. No jobs to do. The cluster is available." + CIsUnreachable);
        MemberStatus drained = Unreachable("c") with { Role = "worker", Draining = true };
        Assert.Equal(ClusterHealth.Well, StatusOf([.. voters, drained]).Verdict.Health);
    }

    [Fact]
    public void A_voter_that_was_shut_down_is_not_reported_as_lost() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Unreachable("c") with { Draining = true }),
        ClusterHealth.Concern,
        AtRisk + " c was shut down. Restart it when the maintenance is "
        + "finished.");

    [Fact]
    public void All_problems_of_all_nodes_are_reported() => AssertVerdict(
        StatusOf(
            Node("a", "leader"),
            Node("b") with { Warnings = ["The disk is low."] },
            Node("c") with { Quarantine = "Its result for job 1 was wrong." },
            Node("d") with { HashThreads = 0 }) with
        {
            Node = new("a", "a:5001", "a", "leader", "ready", "1", "avx2", ["The certificate ends."]),
        },
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available. c is quarantined because it computed wrong results. Its "
        + "result for job 1 was wrong. Lists with earlier results are incomplete. Test its memory, then run 'jobnode members "
        + "release c'. a: The certificate ends. b: The disk is low.");

    [Fact]
    public void A_problem_that_several_nodes_report_is_one_finding() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b") with { Warnings = ["Refused d."] }, Node("c") with { Warnings = ["Refused d."] }),
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available. b and c: Refused d.");

    [Fact]
    public void A_rejected_node_is_reported_with_the_reason_instead_of_the_advice_to_restart_it() => AssertVerdict(
        StatusOf(
            Node("a", "leader"), Node("b"), Unreachable("c") with { Draining = true, Refusal = "its certificate has expired." }),
        ClusterHealth.Concern,
        AtRisk + " c is unreachable: its certificate has expired.");

    [Fact]
    public void A_crash_looping_voter_counts_as_lost() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Node("c") with { Failure = "the log failed: No space left on device" }),
        ClusterHealth.Concern,
        AtRisk + " c restarted after a failure, and will keep restarting "
        + "until this is fixed: the log failed: No space left on device");

    [Fact]
    public void A_diverged_voter_is_named() => AssertVerdict(
        StatusOf(Node("a", "leader"), Node("b"), Node("c") with { Differs = "fromMost" }),
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available. The data of c differs from that of most voters. On c, stop "
        + "jobnode, move the contents of its data directory away, and start it with the other voters in --peers: it will "
        + "resync from the other voters.");

    [Theory]
    [InlineData(true, "jobnode join")]
    [InlineData(null, "docs/recovery.md#voters-have-diverged")]
    public void A_diverged_voter_gets_only_the_remedy_for_its_kind_of_cluster(bool? isEnrolled, string remedy)
    {
        ClusterStatus status = StatusOf(Node("a", "leader"), Node("b"), Node("c") with { Differs = "fromMost" });
        string finding = Assert.Single((status with { Node = status.Node with { Enrolled = isEnrolled } }).Verdict.Findings);
        Assert.Contains(remedy, finding);
        Assert.DoesNotContain("--peers", finding);
    }

    [Fact]
    public void Without_a_matching_majority_the_leaders_data_is_kept_and_voters_are_repaired_one_at_a_time() => AssertVerdict(
        StatusOf(
            Node("a", "leader") with { Differs = "fromOthers" },
            Node("b") with { Differs = "fromOthers" },
            Node("c") with { Differs = "fromOthers" }),
        ClusterHealth.Concern,
        "Needs attention. No jobs to do. The cluster is available. The data of a, b and c differs, and it is not clear which "
        + "is right. Clients have seen the leader's responses, so keep its data. On b, stop jobnode, move the contents of "
        + "its data directory away, and start it with the other voters in --peers: it will resync from the other voters.");

    [Fact]
    public void No_repair_is_advised_while_another_voter_is_down() => AssertVerdict(
        StatusOf(
            Node("a", "leader") with { Differs = "fromOthers" }, Node("b") with { Differs = "fromOthers" }, Unreachable("c")),
        ClusterHealth.Concern,
        AtRisk + CIsUnreachable
        + " The data of a and b differs, and it is not clear which is right. First, start the voters that are down.");

    [Fact]
    public void Jobs_that_no_node_computes_are_a_concern() => AssertVerdict(
        StatusOf(Node("a", "leader") with { HashThreads = 0 }) with { Queue = new(1, 0, 0, 0, 0) },
        ClusterHealth.Concern,
        "Needs attention. 1 job to do. The cluster is available. No node is computing, so jobs make no progress. Start one "
        + "without --threads 0.");

    [Fact]
    public void A_quarantine_that_stops_all_jobs_has_only_its_own_remedy() => AssertVerdict(
        StatusOf(Node("a", "leader") with { Quarantine = "It miscalculated." }) with { Queue = new(1, 0, 0, 0, 0) },
        ClusterHealth.Concern,
        "Needs attention. 1 job to do. The cluster is available. a is quarantined because it computed wrong results. It "
        + "miscalculated. Lists with earlier results are incomplete. Test its memory, then run 'jobnode members release a'. No "
        + "node is computing, so jobs make no progress.");

    [Fact]
    public void Without_a_majority_the_unreachable_voters_are_named() => AssertVerdict(
        StatusOf(Node("a"), Unreachable("b"), Unreachable("c")) with { Leader = null },
        ClusterHealth.Down,
        "Stopped. Only 1 of 3 voters are reachable, and 2 are needed. Accepted jobs are safe, but no job can be accepted or "
        + "completed now. b and c are unreachable. Restart jobnode there.");

    [Fact]
    public void An_election_is_not_an_outage() => AssertVerdict(
        StatusOf(Node("a"), Node("b"), Unreachable("c")) with { Leader = null },
        ClusterHealth.Concern,
        "Electing a leader. This takes a second or two." + CIsUnreachable);

    [Fact]
    public void Status_with_long_addresses_fits_into_80_columns()
    {
        using var text = new StringWriter();
        ClusterStatus status = StatusOf(
            Node("192.168.100.100:5000", "leader"),
            Node("192.168.100.102:5000"),
            Node("192.168.100.101:5000") with { Quarantine = "two [red]results[/] were wrong" });
        JobView job = new(
            "0198c0de-0000-7000-8000-000000000000", "running", 10_000_000, 5_000_000, 0.5, 90, 0, "", null, null);
        Terminal.Open(text).Write(StatusText.Render(status, [job]));
        string[] lines = text.ToString().Split('\n');
        Assert.All(
            lines.Where(line => !line.StartsWith("- ", StringComparison.Ordinal)), line => Assert.InRange(line.Length, 0, 80));
        Assert.Contains(lines, line => line.Contains("two [red]results[/] were wrong", StringComparison.Ordinal));
        Assert.Contains(lines, line => line.Contains("########........  50.0%", StringComparison.Ordinal));
    }

    [Fact]
    public void A_limit_that_is_reached_replaces_all_is_well() => AssertVerdict(
        StatusOf(Node("a", "leader")) with { Refusals = ["First.", "Second."] },
        ClusterHealth.Concern,
        "Some work is refused. No jobs to do. First. Second.");

    [Fact]
    public void A_rolling_change_is_mentioned_and_a_lasting_difference_is_a_finding()
    {
        ClusterStatus status = StatusOf(Node("a", "leader"));
        AssertVerdict(
            status with { Differences = [new("verify", "It is being changed.", Lasting: false)] },
            ClusterHealth.Well,
            "All is well. No jobs to do. 1 node. It is being changed.");
        AssertVerdict(
            status with { Differences = [new("verify", "It differs.", Lasting: true)] },
            ClusterHealth.Concern,
            "Needs attention. No jobs to do. The cluster is available. It differs.");
    }

    private static void AssertVerdict(ClusterStatus status, ClusterHealth health, string text)
    {
        Assert.Equal(text, status.Verdict.ToString());
        Assert.Equal(health, status.Verdict.Health);
        Assert.Equal(text.Contains("more failure stops", StringComparison.Ordinal), status.Verdict.Urgent);
    }
}
