using JobNode.Settings;

namespace JobNode.Api.Status;

/// <summary>The health of the cluster, in the same words on the page and in the terminal.</summary>
/// <param name="Health">well, concern (it works but needs attention) or down.</param>
/// <param name="Headline">Two or three words, then how long the jobs will take.</param>
/// <param name="Detail">What that means, in a sentence or two.</param>
/// <param name="Findings">Each says what is wrong and what to do about it.</param>
internal sealed record Verdict(string Health, string Headline, string Detail, IReadOnlyList<string> Findings)
{
    /// <summary>All of it on one line.</summary>
    public override string ToString() => string.Join(' ', Findings.Prepend($"{Headline}. {Detail}"));

    public static Verdict Of(ClusterStatus status)
    {
        MemberStatus[] voters = [.. status.Nodes.Where(node => node.Role is "leader" or "voter")];
        int quorum = (voters.Length / 2) + 1;

        // Without a leader, all nodes stall, and what they last reported about that is out of date.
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
            return new("concern", "Cut off from the leader", "The other nodes may be well.", status.Node.Warnings);
        }

        string[] findings = [.. GetFindings(status)];
        if (status.Node.Stalled && (status.Leader is not null || voters.Count(node => node.Alive) >= quorum))
        {
            return new(
                "down",
                "Stalled",
                "Nothing that this node sends is committed. Accepted jobs are safe, but it can neither accept jobs nor deliver "
                + "results now.",
                findings);
        }

        if (status.Leader is null)
        {
            return spare >= 0
                ? new("concern", "Choosing a leader", "That takes a second or two.", findings)
                : new(
                    "down",
                    "Stopped",
                    $"Only {spare + quorum} of {voters.Length} voters can be reached, and {quorum} are needed. Accepted "
                    + "jobs are safe, but no job can be accepted or finished now.",
                    findings);
        }

        string work = DescribeWork(status);
        if (status.Node.Refusal is { } rejection)
        {
            return new("concern", $"New jobs are refused. {work}", rejection, findings);
        }

        if (findings.Length == 0 && status.Nodes.Any(node => node is { Alive: true, ApiAddress: null }))
        {
            return new("concern", $"Starting. {work}", "The nodes have not all reported to the leader yet.", []);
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

        string tolerance = voters.Length > 1 && spare <= 0 ? "One more loss stops the cluster"
            : voters.All(IsHealthy) ? "The cluster works" : "The cluster works and can lose another voter";
        return new("concern", $"Needs attention. {work}", $"{tolerance}.", findings);
    }

    /// <summary>Whether it could keep the cluster going if others were lost.</summary>
    private static bool IsHealthy(MemberStatus node) =>
        node is { Alive: true, EntriesBehind: null or 0, Failure: null, Stalled: false };

    private static IEnumerable<string> GetFindings(ClusterStatus status)
    {
        foreach (IGrouping<string?, string> nodes in status.Nodes
            .Where(node => node is { Alive: false, Draining: false } or { Alive: false, Refusal: not null })
            .GroupBy(node => node.Refusal, NameOf))
        {
            yield return $"No word from {string.Join(" and ", nodes)}"
                + (nodes.Key is { } rejection ? $": {rejection}" : ". Restart jobnode there.");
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
                yield return $"{name} had to start over, and will again until this is fixed: {node.Failure}";
            }
            else if (node is { Alive: true, EntriesBehind: > 0 })
            {
                yield return $"{name} is {HumanFormat.Count(node.EntriesBehind.Value, "log entry", "log entries")} behind and not "
                    + "catching up. Check its disk and network.";
            }

            if (node.Quarantine is not null)
            {
                yield return $"{name} gets no work because it computed wrong results. {node.Quarantine} Test its memory, then "
                    + $"run 'jobnode members release {node.Id}'.";
            }
        }

        if (DescribeDivergence([.. status.Nodes.Where(node => node.Role != "worker")]) is { } divergence)
        {
            yield return divergence;
        }

        foreach (IGrouping<string, string> nodes in status.Nodes
            .SelectMany(node => GetWarnings(node, status).Select(warning => (Warning: warning, Name: NameOf(node))))
            .GroupBy(found => found.Warning, found => found.Name))
        {
            yield return $"{string.Join(" and ", nodes)}: {nodes.Key}";
        }

        if (status.Leader is not null
            && status.Queue.Pending + status.Queue.Running > 0
            && !status.Nodes.Any(node => node is { Alive: true, HashThreads: > 0, Quarantine: null }))
        {
            yield return "No node is computing, so no jobs get done. Start one without --threads 0.";
        }
    }

    /// <summary>Says which voters have other data than they should, and which to correct first; null if there are none.</summary>
    private static string? DescribeDivergence(MemberStatus[] voters)
    {
        MemberStatus[] diverged = [.. voters.Where(voter => voter is { Alive: true, Differs: not null })];
        if (diverged.Length == 0)
        {
            return null;
        }

        bool hasMajority = diverged[0].Differs == "fromMost";
        string problem = $"The data of {string.Join(" and ", diverged.Select(NameOf))} differs"
            + (hasMajority ? " from that of most voters." : ", and it is not clear which is right.");
        if (voters.Any(voter => !voter.Alive))
        {
            return $"{problem} First, start the voters that are down.";
        }

        // Only one at a time, because a majority must remain.
        MemberStatus next = diverged.First(voter => hasMajority || voter.Role != "leader");
        return problem
            + (hasMajority ? "" : " Clients have got the answers of the leader, so keep its data.")
            + $" On {NameOf(next)}, stop jobnode, move its data directory away, and start it again: it then copies the data of "
            + "the others.";
    }

    private static IReadOnlyList<string> GetWarnings(MemberStatus node, ClusterStatus status) =>
        node.Id == status.Node.Id ? status.Node.Warnings : node.Alive ? node.Warnings : [];

    private static string DescribeWork(ClusterStatus status)
    {
        string paused = status.Queue.Paused > 0 ? $", {HumanFormat.Count(status.Queue.Paused, "job")} paused" : "";
        return (status.Queue.Pending + status.Queue.Running - status.Queue.Paused) switch
        {
            0 => $"No jobs to do{paused}",

            // In steps of ten seconds: an estimate that changes every second is distracting.
            _ when status.EtaSeconds is { } seconds =>
                $"Jobs done in {HumanFormat.Duration(Math.Ceiling(seconds / 10) * 10)}{paused}",
            long jobs => $"{HumanFormat.Count(jobs, "job")} to do{paused}",
        };
    }

    /// <summary>The API address, as <c>--node</c> expects it; the cluster address while that is all we know.</summary>
    public static string NameOf(MemberStatus node) => node.ApiAddress ?? $"{node.Address} (cluster port)";
}
