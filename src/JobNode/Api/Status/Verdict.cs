using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Status;

/// <summary>The cluster health summary shown by both the dashboard and the CLI.</summary>
/// <param name="Health">well, concern (available but needs attention) or down.</param>
/// <param name="Headline">A short status, followed by a period and the work remaining if that is known.</param>
/// <param name="Detail">An explanation in one or two sentences.</param>
/// <param name="Findings">Individual problems, each with a remedy.</param>
/// <param name="Urgent">Whether a voter has failed, and one more failure stops the cluster. The health is then concern.</param>
internal sealed record Verdict(string Health, string Headline, string Detail, IReadOnlyList<string> Findings, bool Urgent = false)
{
    public override string ToString() => string.Join(' ', Findings.Prepend($"{Headline}. {Detail}"));

    /// <param name="status">The cluster.</param>
    /// <param name="maxNames">A finding names this many of the nodes that it concerns, and counts the rest.</param>
    public static Verdict Of(ClusterStatus status, int maxNames = int.MaxValue)
    {
        MemberStatus[] voters = [.. status.Nodes.Where(node => node.Role is "leader" or "voter")];
        int quorum = (voters.Length / 2) + 1;

        // Without a leader every node stalls, so ignore the stale stall flags.
        int spare = voters.Count(node => IsHealthy(status.Leader is null ? node with { Stalled = false } : node)) - quorum;
        if (status.Node.State == "starting" || (status.Leader is not null && status.Nodes.Count == 0))
        {
            string[] warnings = [.. status.Node.Warnings.Where(warning => warning != status.Node.Refusal)];
            return status.Node.Refusal is { } reason
                ? new("concern", "New jobs are refused", reason, warnings)
                : new("concern", "Starting", status.Leader is null || status.Nodes.Count == 0
                    ? "This node accepts no jobs until it hears from a leader."
                    : "This node is not part of a cluster yet.", warnings);
        }

        if (status.Node.State == "disconnected")
        {
            return new("concern", "The leader is unreachable", "The other nodes may be healthy.", status.Node.Warnings);
        }

        string[] findings = [.. GetFindings(status, maxNames)];
        if (status.Node.Stalled && (status.Leader is not null || voters.Count(node => node.Alive) >= quorum))
        {
            return new(
                "down",
                "Stalled",
                "This node's commands are not being committed. Accepted jobs are safe, but it cannot accept jobs or deliver "
                + "results right now.",
                findings);
        }

        if (status.Leader is null)
        {
            return spare >= 0
                ? new("concern", "Electing a leader", "This takes a second or two.", findings)
                : new(
                    "down",
                    "Stopped",
                    $"Only {spare + quorum} of {voters.Length} voters are reachable, and {quorum} are needed. Accepted "
                    + "jobs are safe, but no job can be accepted or completed now.",
                    findings);
        }

        bool isUrgent = spare <= 0 && findings.Length > 0 && !voters.All(IsHealthy);

        // After "stops the cluster", a bare "3 h left" would read as a countdown.
        string work = DescribeWork(status, isUrgent ? "of work left" : "left");
        string risk = isUrgent ? ", and one more failure stops the cluster" : "";
        if (status.Node.Refusal is { } rejection)
        {
            return new("concern", $"New jobs are refused{risk}. {work}", rejection, findings, isUrgent);
        }

        if (status.Refusals is [_, ..] refusals)
        {
            return new(
                "concern", $"Some work is refused{risk}. {work}", refusals[0], [.. refusals.Skip(1), .. findings], isUrgent);
        }

        if (isUrgent)
        {
            string detail = $"It needs {quorum} of its {HumanFormat.Count(voters.Length, "voter")}, and has none to spare.";
            return new("concern", $"One more failure stops the cluster. {work}", detail, findings, Urgent: true);
        }

        if (status.FedShare > 0 && findings.Length == 1)
        {
            return new("concern", $"The leader is the limit. {work}", DescribeSaturation(status), []);
        }

        if (findings.Length == 0 && status.Nodes.Any(node => node is { Alive: true, ApiAddress: null }))
        {
            return new("concern", $"Starting. {work}", "Not all nodes have reported to the leader yet.", []);
        }

        if (findings.Length == 0)
        {
            string nodes = HumanFormat.Count(status.Nodes.Count, "node");
            string margin = spare switch
            {
                < 1 => "",
                1 => "; any one of them can fail",
                _ => "; any two of them can fail at once",
            };
            return new("well", $"All is well. {work}", $"{nodes}{margin}.", []);
        }

        string tolerance = voters.All(IsHealthy) ? "" : " and can lose another voter";
        return new("concern", $"Needs attention. {work}", $"The cluster is available{tolerance}.", findings);
    }

    /// <summary>Whether the voter can be counted on for a quorum.</summary>
    private static bool IsHealthy(MemberStatus node) =>
        node is { Alive: true, EntriesBehind: null or 0, Failure: null, Stalled: false };

    private static string ListNames(string[] names, int max) =>
        names.Length <= max ? string.Join(" and ", names) : $"{string.Join(", ", names[..max])} and {names.Length - max} more";

    private static IEnumerable<string> GetFindings(ClusterStatus status, int maxNames)
    {
        foreach (IGrouping<string?, string> nodes in status.Nodes
            .Where(node => node is { Alive: false, Draining: false } or { Alive: false, Refusal: not null })
            .GroupBy(node => node.Refusal, NameOf))
        {
            yield return $"{ListNames([.. nodes], maxNames)} {(nodes.Skip(1).Any() ? "are" : "is")} unreachable"
                + (nodes.Key is { } rejection ? $": {rejection}" : ". Restart jobnode there.");
        }

        // Only a newer CLI sees this, since it words the verdict itself.
        if (status.Nodes.FirstOrDefault(node => node.Alive && Upgrades.IsTooOld(node.Version)) is { } old)
        {
            yield return $"{NameOf(old)} is too old: {Upgrades.DescribeOld(old.Version)}";
        }

        foreach (MemberStatus node in status.Nodes)
        {
            string name = NameOf(node);
            if (node is { Alive: false, Draining: true, Refusal: null, Role: not "worker" })
            {
                yield return $"{name} was shut down. Restart it when the maintenance is finished.";
            }

            if (node is { Alive: true, Failure: not null })
            {
                yield return $"{name} restarted after a failure, and will keep restarting until this is fixed: {node.Failure}";
            }
            else if (node is { Alive: true, EntriesBehind: > 0 })
            {
                yield return $"{name} is {HumanFormat.Count(node.EntriesBehind.Value, "log entry", "log entries")} behind and "
                    + "not catching up. Check its disk and network.";
            }

            if (node.Quarantine is not null)
            {
                yield return $"{name} is quarantined because it computed wrong results. {node.Quarantine} Test its memory, "
                    + $"then run 'jobnode members release {node.Id}'.";
            }
        }

        if (DescribeDivergence([.. status.Nodes.Where(node => node.Role != "worker")]) is { } divergence)
        {
            yield return divergence;
        }

        string? missing = DescribeMissingVoters(status.Nodes);
        if (missing is not null)
        {
            yield return missing;
        }

        // Only while a voter is needed: during a rolling upgrade, old workers are no cause for concern.
        if (missing is not null || status.Nodes.Any(node => node is { Alive: false, Draining: false, Role: not "worker" }))
        {
            foreach (MemberStatus node in status.Nodes.Where(node => node is { Alive: true, CannotVote: not null }))
            {
                yield return $"{NameOf(node)} cannot become a voter: {node.CannotVote}";
            }
        }

        foreach (IGrouping<string, string> nodes in status.Nodes
            .SelectMany(node => GetWarnings(node, status).Select(warning => (Warning: warning, Name: NameOf(node))))
            .GroupBy(found => found.Warning, found => found.Name))
        {
            yield return $"{ListNames([.. nodes], maxNames)}: {nodes.Key}";
        }

        if (status.Leader is not null
            && status.Queue.Pending + status.Queue.Running > 0
            && !status.Nodes.Any(node => node is { Alive: true, HashThreads: > 0, Quarantine: null }))
        {
            yield return "No node is computing, so jobs make no progress. Start one without --threads 0.";
        }

        if (status.FedShare > 0)
        {
            yield return $"The leader is the limit. {DescribeSaturation(status)}";
        }
    }

    private static string DescribeSaturation(ClusterStatus status) =>
        $"It keeps only {HumanFormat.Percent(status.FedShare)} of the lanes busy, so more workers would not help. Use a faster "
        + "leader, longer jobs or a second cluster: see docs/operations.md#large-clusters.";

    /// <summary>Returns null unless the cluster has too few voters for the nodes that could be one.</summary>
    private static string? DescribeMissingVoters(IReadOnlyList<MemberStatus> nodes)
    {
        int voters = nodes.Count(node => node.Role != "worker");
        int wanted = RaftSettings.VotersFor(nodes.Count(node => node is { Alive: true, ComputeOnly: false, Draining: false }));
        return voters >= wanted ? null
            : $"The cluster has {HumanFormat.Count(voters, "voter")}, and should have {wanted}. A node becomes a voter once it "
                + "has copied the jobs. If this lasts, the leader's log says why.";
    }

    /// <summary>Names the voters whose state has diverged and the one to repair first, or returns null if none has.</summary>
    private static string? DescribeDivergence(MemberStatus[] voters)
    {
        MemberStatus[] diverged = [.. voters.Where(voter => voter is { Alive: true, Differs: not null })];
        if (diverged.Length == 0)
        {
            return null;
        }

        bool isClear = diverged.All(voter => voter.Differs != "fromOthers");
        string names = string.Join(" and ", diverged.Select(NameOf));
        string problem = !isClear ? $"The data of {names} differs, and it is not clear which is right."
            : diverged.All(voter => voter.Differs == StateCheck.Voters) ? $"The list of voters on {names} is not the cluster's."
            : $"The data of {names} differs from that of most voters.";
        if (voters.Any(voter => !voter.Alive))
        {
            return $"{problem} First, start the voters that are down.";
        }

        // Repair one voter at a time to preserve quorum.
        MemberStatus next = diverged.First(voter => isClear || voter.Role != "leader");
        return problem
            + (isClear ? "" : " Clients have seen the leader's responses, so keep its data.")
            + $" On {NameOf(next)}, stop jobnode, move its data directory away, and start it again: it will resync from the "
            + "other voters.";
    }

    private static IReadOnlyList<string> GetWarnings(MemberStatus node, ClusterStatus status) =>
        node.Id == status.Node.Id ? status.Node.Warnings : node.Alive ? node.Warnings : [];

    private static string DescribeWork(ClusterStatus status, string left)
    {
        string paused = status.Queue.Paused > 0 ? $", {HumanFormat.Count(status.Queue.Paused, "job")} paused" : "";
        return (status.Queue.Pending + status.Queue.Running - status.Queue.Paused) switch
        {
            <= 0 when status.Queue.Paused > 0 => $"{HumanFormat.Count(status.Queue.Paused, "job")} paused",
            <= 0 => "No jobs to do",
            _ when status.EtaSeconds is { } seconds && HumanFormat.Estimate(seconds) is var estimate =>
                $"{char.ToUpperInvariant(estimate[0])}{estimate[1..]} {left}{paused}",
            long jobs => $"{HumanFormat.Count(jobs, "job")} to do{paused}",
        };
    }

    /// <summary>Returns the API address, as <c>--node</c> expects it, or the cluster address if only that is known.</summary>
    public static string NameOf(MemberStatus node) => node.ApiAddress ?? $"{node.Address} (cluster port)";
}
