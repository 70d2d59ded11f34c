using JobNode.Client.Api;
using JobNode.Client.Settings;
using JobNode.Membership.Joining;
using JobNode.Runtime;
using JobNode.Settings.Text;

namespace JobNode.Api.Status;

/// <summary>The cluster health summary shown by both the dashboard and the CLI.</summary>
/// <param name="Health">well, concern (available but needs attention) or down.</param>
/// <param name="Headline">A short status, followed by a period and the work remaining if that is known.</param>
/// <param name="Detail">An explanation in one or two sentences, and any rolling change of a setting. It names its subject,
/// because it follows the work remaining.</param>
/// <param name="Findings">Individual problems, each with a remedy.</param>
/// <param name="Urgent">Whether a voter has failed, and one more failure stops the cluster. The health is then concern.</param>
/// <param name="HeadlineParts">The headline in parts. Nodes before 0.22 omit them.</param>
internal sealed record Verdict(
    ClusterHealth Health,
    string Headline,
    string Detail,
    IReadOnlyList<string> Findings,
    bool Urgent = false,
    HeadlineParts? HeadlineParts = null)
{
    /// <summary>The only summary whose cause is in the findings, and not in the detail. The dashboard knows it too.</summary>
    public const string NeedsAttention = "Needs attention";

    public override string ToString() => string.Join(' ', Findings.Prepend($"{Headline}. {Detail}"));

    /// <param name="status">The cluster.</param>
    /// <param name="maxNames">A finding names this many of the nodes that it concerns, and counts the rest.</param>
    public static Verdict Of(ClusterStatus status, int maxNames = int.MaxValue)
    {
        ConditionTraits condition = ConditionTable.TraitsOf(status.Node.Condition, status.Node.State);
        if (condition.Headline is not null)
        {
            return OfNode(status.Node, condition);
        }

        bool awaitsFirstReport = status.Leader is not null && status.Nodes.Count == 0;
        if (awaitsFirstReport && !condition.IsDown)
        {
            return OfNode(status.Node, ConditionTable.TraitsOf(ConditionKind.Connecting));
        }

        string[] findings = [.. StatusFindings.Of(status, maxNames)];
        var voters = VoterCounts.Of(status);

        // Report a stall only if the cluster should be able to commit. Otherwise the missing quorum is the cause to report.
        bool hasQuorum = voters.Alive >= voters.Quorum && ConditionTable.Find(status.Node.Condition) != ConditionKind.NoQuorum;
        bool shouldCommit = status.Leader is not null || hasQuorum;
        if (status.Node.Stalled && shouldCommit)
        {
            return Down(
                "Stalled",
                "This node's commands are not being committed. Accepted jobs are safe, but it cannot accept jobs or deliver "
                + "results right now.",
                findings);
        }

        if (status.Leader is null || status.Node.State == NodeStates.NoQuorum)
        {
            return OfLeaderlessCluster(voters, findings, condition.IsDown);
        }

        Verdict verdict = OfAvailableCluster(status, voters, findings);
        IEnumerable<string> rolling = (status.Differences ?? []).Where(setting => !setting.Lasting).Select(change => change.Text);
        return verdict with { Detail = string.Join(' ', rolling.Prepend(verdict.Detail)) };
    }

    /// <summary>Returns the node's <see cref="NodeName"/>, with a remark if only its cluster address is known.</summary>
    public static string NameOf(MemberStatus node) =>
        node.ApiAddress is null ? $"{node.Address} (cluster port)" : node.Name ?? NodeName.Of(node.ApiAddress, node.Address);

    /// <summary>Returns a verdict about the responding node alone. It is used while that node's condition, such as starting or
    /// halted, leaves it without a reliable view of the others.</summary>
    private static Verdict OfNode(NodeStatus node, ConditionTraits condition)
    {
        if (condition.IsDown)
        {
            string cause = node.Reason ?? "";
            return Down(condition.Headline!, cause, condition.IsHalted ? [] : WarningsBeside(cause));
        }

        if (node is { Refusal: { } refusal, State: not NodeStates.Disconnected })
        {
            return Concern(new("New jobs are refused"), refusal, WarningsBeside(refusal));
        }

        return Concern(new(condition.Headline!), condition.Detail!, node.Warnings);

        string[] WarningsBeside(string detail) => [.. node.Warnings.Where(warning => warning != detail)];
    }

    private static Verdict OfLeaderlessCluster(VoterCounts voters, string[] findings, bool isDown)
    {
        if (voters.Healthy >= voters.Quorum && !isDown)
        {
            return Concern(new("Electing a leader"), "This takes a second or two.", findings);
        }

        string verb = voters.Quorum == 1 ? "is" : "are";
        string problem = voters.Alive >= voters.Quorum || voters.Total == 0
            ? "Too few of the voters can elect a leader."
            : $"Only {voters.Alive} of {voters.Total} voters are reachable, and {voters.Quorum} {verb} needed.";
        return Down("Stopped", $"{problem} Accepted jobs are safe, but no job can be accepted or completed now.", findings);
    }

    private static Verdict OfAvailableCluster(ClusterStatus status, VoterCounts voters, string[] findings)
    {
        bool hasLostVoter = voters.Healthy < voters.Total;
        bool isUrgent = hasLostVoter && voters.Tolerance <= 0 && findings.Length > 0;
        string risk = isUrgent ? ", and one more failure stops the cluster" : "";
        HeadlineParts WithWork(string summary) => HeadlineParts.WithWork(summary, status, isUrgent);

        if (status.Node.Refusal is { } reason)
        {
            return Concern(WithWork($"New jobs are refused{risk}"), reason, findings, isUrgent);
        }

        if (status.Refusals is { Count: > 0 } refusals)
        {
            return Concern(WithWork($"Some work is refused{risk}"), refusals[0], [.. refusals.Skip(1), .. findings], isUrgent);
        }

        if (voters.Total > 1 && StatusFindings.IsLeaderOnLoopback(status.Nodes))
        {
            const string Effect = "Only the leader accepts jobs and delivers results.";
            return Concern(WithWork("The other nodes cannot reach the leader"), Effect, findings, isUrgent);
        }

        if (isUrgent)
        {
            string total = HumanFormat.Count(voters.Total, "voter");
            string detail = $"The cluster needs {voters.Quorum} of its {total}, and has none to spare.";
            return Concern(WithWork("One more failure stops the cluster"), detail, findings, isUrgent: true);
        }

        bool isOnlySaturated = status.FedShare > 0 && findings.Length == 1;
        if (isOnlySaturated)
        {
            return Concern(WithWork("The leader is the limit"), $"The leader {StatusFindings.DescribeSaturation(status)}", []);
        }

        string pair = voters.Total == 2 ? DescribeTwoVoters([.. status.AbsentPeers ?? []], status.AbsentPeerProblem) : "";
        if (findings.Length > 0)
        {
            string tolerance = hasLostVoter ? " and can lose another voter" : "";
            return Concern(WithWork(NeedsAttention), $"The cluster is available{tolerance}.{pair}", findings);
        }

        if (status.Nodes.Any(node => node is { Alive: true, ApiAddress: null }))
        {
            return Concern(WithWork("Starting"), "Not all nodes have reported to the leader yet.", []);
        }

        string margin = voters.Tolerance switch
        {
            < 1 => "",
            1 => "; any one of them can fail",
            _ => "; any two of them can fail at once",
        };

        // The stopped partner is the second of two voters, which left the cluster when it shut down. Mention it only while a
        // single node could vote: it is listed itself for a moment after it stops, and again between its return and its
        // promotion.
        bool isAlone = status.Nodes.Count(node => !node.ComputeOnly) == 1;
        string partner = isAlone && status.StoppedPartner is { } stopped ? DescribeStoppedPartner(stopped) : "";
        return Well(WithWork("All is well"), $"{HumanFormat.Count(status.Nodes.Count, "node")}{margin}.{pair}{partner}");
    }

    /// <summary>Says that the second of two voters was shut down and has not returned. This is a remark and not a problem,
    /// because stopping one of two voters is also the simplest way back to a single node.</summary>
    private static string DescribeStoppedPartner(string address) =>
        $" {address} was shut down and has not rejoined, so only one disk holds the jobs. Run both nodes with their usual "
        + $"flags, or 'jobnode members remove {address}' if it is gone for good.";

    /// <summary>Warns that two voters tolerate no failure, since a majority of two is both, and names any absent peers.</summary>
    private static string DescribeTwoVoters(string[] absent, string? problem)
    {
        const string Risk = " The loss of either voter stops the cluster.";
        string verb = absent.Length == 1 ? "is" : "are";
        string state = problem is null ? "absent." : $"absent: {problem}";
        return absent.Length == 0 ? Risk : $"{Risk} {HumanFormat.List(absent, AbsentPeers.MaxNames)} in --peers {verb} {state}";
    }

    private static Verdict Well(HeadlineParts headline, string detail) =>
        new(ClusterHealth.Well, headline.ToString(), detail, [], HeadlineParts: headline);

    private static Verdict Concern(
        HeadlineParts headline, string detail, IReadOnlyList<string> findings, bool isUrgent = false) =>
        new(ClusterHealth.Concern, headline.ToString(), detail, findings, isUrgent, headline);

    private static Verdict Down(string summary, string detail, IReadOnlyList<string> findings) =>
        new(ClusterHealth.Down, summary, detail, findings, HeadlineParts: new(summary));

    /// <param name="Total">All voters, including the leader.</param>
    /// <param name="Alive">Those that are reachable.</param>
    /// <param name="Healthy">Those that can be counted on for a quorum.</param>
    private readonly record struct VoterCounts(int Total, int Alive, int Healthy)
    {
        public int Quorum => (Total / 2) + 1;

        /// <summary>How many more voters may fail.</summary>
        public int Tolerance => Healthy - Quorum;

        public static VoterCounts Of(ClusterStatus status)
        {
            MemberStatus[] voters = [.. status.Nodes.Where(node => node.IsVoter)];
            return new(voters.Length, voters.Count(voter => voter.Alive), voters.Count(IsHealthy));

            bool IsHealthy(MemberStatus voter)
            {
                // Without a leader every node stalls, so a stall says nothing about this one.
                bool isStalled = voter.Stalled && status.Leader is not null;
                return !isStalled && voter is { Alive: true, EntriesBehind: null or 0, Failure: null };
            }
        }
    }
}
