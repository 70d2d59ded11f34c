using JobNode.Client.Api;
using JobNode.Client.Protocol;
using JobNode.Membership.Reports;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Api.Status;

/// <summary>Lists the problems that a status shows, each with its remedy.</summary>
internal static class StatusFindings
{
    /// <param name="status">The cluster.</param>
    /// <param name="maxNames">A finding names this many of the nodes that it concerns, and counts the rest.</param>
    public static List<string> Of(ClusterStatus status, int maxNames)
    {
        List<string> findings = [.. DescribeUnreachable(status.Nodes, maxNames)];

        // Report a node whose version is no longer supported. This happens only in a CLI that is newer than the cluster: the CLI
        // computes the verdict itself, from the status that it has fetched.
        if (status.Nodes.FirstOrDefault(node => node.Alive && Upgrades.IsTooOld(node.Version)) is { } old)
        {
            findings.Add($"{Verdict.NameOf(old)} is too old: {Upgrades.DescribeOld(old.Version)}");
        }

        findings.AddRange(status.Nodes.SelectMany(DescribeNode));
        if (DescribeDivergence([.. status.Nodes.Where(node => node.IsVoter)], status.Node.Enrolled) is { } divergence)
        {
            findings.Add(divergence);
        }

        findings.AddRange(DescribeMissingVoters(status.Nodes, maxNames));
        findings.AddRange(DescribeWarnings(status, maxNames));
        findings.AddRange((status.Differences ?? []).Where(setting => setting.Lasting).Select(setting => setting.Text));

        bool hasWork = status.Leader is not null && status.Queue.Pending + status.Queue.Running > 0;
        if (hasWork && !status.HasComputingNode())
        {
            // A quarantine has its own finding, with the remedy.
            string remedy = status.HasQuarantinedNode() ? "" : " Start one without --threads 0.";
            findings.Add($"No node is computing, so jobs make no progress.{remedy}");
        }

        if (status.FedShare > 0)
        {
            findings.Add($"The leader is the limit. It {DescribeSaturation(status)}");
        }

        return findings;
    }

    /// <summary>Continues a sentence whose subject is the leader.</summary>
    public static string DescribeSaturation(ClusterStatus status) =>
        $"keeps only {HumanFormat.Percent(status.FedShare)} of the lanes busy, so more workers would not help. Use a faster "
        + $"leader, longer jobs or a second cluster: see {Manual.Link("docs/sizing.md#large-clusters")}.";

    public static bool IsLeaderOnLoopback(IEnumerable<MemberStatus> nodes) =>
        nodes.Any(node => node is { IsLeader: true, Alive: true, OnLoopback: true });

    /// <summary>Nodes that are unreachable for the same reason share a finding.</summary>
    private static IEnumerable<string> DescribeUnreachable(IReadOnlyList<MemberStatus> nodes, int maxNames)
    {
        // If the leader's cluster port is on loopback, no heartbeat from another machine reaches it. The other nodes then only
        // seem to be down, so they are not reported.
        bool isLeaderOnLoopback = IsLeaderOnLoopback(nodes);
        bool IsExplained(MemberStatus node) => node.Refusal is null && (node.Draining || isLeaderOnLoopback);

        IEnumerable<MemberStatus> unreachable = nodes.Where(node => !node.Alive && !IsExplained(node));
        foreach (IGrouping<string?, string> group in unreachable.GroupBy(node => node.Refusal, Verdict.NameOf))
        {
            string[] names = [.. group];
            string verb = names.Length > 1 ? "are" : "is";
            string advice = group.Key is { } refusal ? $": {refusal}" : ". Restart jobnode there.";
            yield return $"{HumanFormat.List(names, maxNames)} {verb} unreachable{advice}";
        }
    }

    private static IEnumerable<string> DescribeNode(MemberStatus node)
    {
        string name = Verdict.NameOf(node);
        if (node is { Alive: false, Draining: true, Refusal: null, IsVoter: true })
        {
            yield return $"{name} was shut down. Restart it when the maintenance is finished.";
        }

        if (node is { Alive: true, Failure: not null })
        {
            yield return $"{name} restarted after a failure, and will keep restarting until this is fixed: {node.Failure}";
        }
        else if (node is { Alive: true, EntriesBehind: > 0 } && !ExplainsItsLag(node))
        {
            yield return $"{name} is {HumanFormat.Count(node.EntriesBehind.Value, "log entry", "log entries")} behind and "
                + "not catching up. Check its disk and network.";
        }

        if (node.Quarantine is not null)
        {
            yield return $"{name} is quarantined because it computed wrong results. {node.Quarantine} Lists with earlier "
                + $"results are incomplete. Test its memory, then run 'jobnode members release {node.Id}'.";
        }
    }

    /// <summary>
    /// Whether another warning already gives the cause of a voter's lag, so that the lag needs no finding. That is so if the
    /// voter has halted, cannot be called, or has a hung disk.
    /// </summary>
    private static bool ExplainsItsLag(MemberStatus voter) =>
        voter is { OnLoopback: true } or { AddressProblem: not null } or { Stalled: true, Warnings.Count: > 0 };

    /// <summary>Names the voters whose state has diverged and the one to repair first, or returns null if none has.</summary>
    private static string? DescribeDivergence(MemberStatus[] voters, bool? isEnrolled)
    {
        MemberStatus[] diverged = [.. voters.Where(voter => voter is { Alive: true, Differs: not null })];
        if (diverged.Length == 0)
        {
            return null;
        }

        bool hasMajority = diverged.All(voter => voter.Differs != "fromOthers");
        bool differsOnlyInVoters = diverged.All(voter => voter.Differs == StateCheck.Voters);
        string names = HumanFormat.List([.. diverged.Select(Verdict.NameOf)]);
        string problem = hasMajority switch
        {
            false => $"The data of {names} differs, and it is not clear which is right.",
            true when differsOnlyInVoters => $"The list of voters on {names} is not the cluster's.",
            true => $"The data of {names} differs from that of most voters.",
        };
        if (voters.Any(voter => !voter.Alive))
        {
            return $"{problem} First, start the voters that are down.";
        }

        // Repair one voter at a time to preserve quorum.
        MemberStatus next = diverged.First(voter => hasMajority || !voter.IsLeader);
        string choice = hasMajority ? "" : " Clients have seen the leader's responses, so keep its data.";
        string start = isEnrolled switch
        {
            true => Remedies.ForInit.StartEmpty,
            false => Remedies.ForFlags.StartEmpty,
            null => $"start it as {Manual.Link("docs/recovery.md#voters-have-diverged")} says",
        };
        return $"{problem}{choice} On {Verdict.NameOf(next)}, stop jobnode, move the contents of its data directory away, and "
            + $"{start}: it will resync from the other voters.";
    }

    /// <summary>Says if the cluster has too few voters, and which workers cannot take a voter's place.</summary>
    private static IEnumerable<string> DescribeMissingVoters(IReadOnlyList<MemberStatus> nodes, int maxNames)
    {
        int voters = nodes.Count(node => node.IsVoter);

        // Leave out the nodes that listen on loopback, since a separate warning covers those.
        MemberStatus[] reachable = [.. nodes.Where(node => node is { Alive: true, OnLoopback: false })];
        int wanted = RaftSettings.VotersFor(reachable.Count(node => node is { ComputeOnly: false, Draining: false }));
        MemberStatus[] blocked = [.. reachable.Where(node => node.CannotVote is not null)];
        if (voters < wanted)
        {
            string advice = blocked.Length > 0
                ? ""
                : " A node becomes a voter once it has copied the jobs. If this lasts, the leader's log says why.";
            yield return $"The cluster has {HumanFormat.Count(voters, "voter")}, and should have {wanted}.{advice}";
        }

        // During a rolling upgrade, old workers cannot vote. That is no cause for concern until a voter is needed.
        if (voters < wanted || nodes.Any(MayNeedReplacing))
        {
            IEnumerable<MemberStatus> unexplained = blocked.Where(node => node.AddressProblem is null);
            foreach (IGrouping<string?, string> names in unexplained.GroupBy(node => node.CannotVote, Verdict.NameOf))
            {
                yield return $"{HumanFormat.List([.. names], maxNames)} cannot become a voter: {names.Key}";
            }
        }
    }

    private static bool MayNeedReplacing(MemberStatus node) => node is { Draining: false, IsVoter: true }
        and ({ Alive: false } or { Stalled: true } or { Failure: not null } or { EntriesBehind: > 0 });

    /// <summary>Nodes that report the same warning share a finding.</summary>
    private static IEnumerable<string> DescribeWarnings(ClusterStatus status, int maxNames) => ListWarnings(status)
        .GroupBy(found => found.Warning, found => found.Name)
        .Select(names => $"{HumanFormat.List([.. names], maxNames)}: {names.Key}");

    private static IEnumerable<(string Warning, string Name)> ListWarnings(ClusterStatus status)
    {
        IEnumerable<(string, string)> listed =
            status.Nodes.SelectMany(node => WarningsOf(node, status).Select(warning => (warning, Verdict.NameOf(node))));

        // Without a leader, the last report may not have this node.
        bool isListed = status.Nodes.Any(node => node.Id == status.Node.Id);
        return isListed ? listed : listed.Concat(status.Node.Warnings.Select(warning => (warning, status.NameOfSelf())));
    }

    private static IReadOnlyList<string> WarningsOf(MemberStatus node, ClusterStatus status)
    {
        // The responding node knows its own warnings better than the leader's last report does.
        if (node.Id == status.Node.Id)
        {
            return status.Node.Warnings;
        }

        return node.Alive ? node.Warnings : [];
    }
}
