using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client.Api;
using JobNode.Raft.Admission;
using JobNode.Settings;
using JobNode.Settings.Text;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli.Operations;

/// <summary>Renders the <c>status</c> and <c>top</c> screens: a summary for terminals, and the full form for scripts.</summary>
internal static class StatusText
{
    private const int BarWidth = 16;

    /// <summary>Only the clients with the most pending jobs are shown.</summary>
    private const int MaxClients = 10;

    /// <summary>The summary lists this many nodes, and counts the rest.</summary>
    private const int MaxNodes = 7;

    /// <summary>In a larger cluster, each finding of the summary names this many nodes.</summary>
    private const int MaxNames = 2;

    /// <summary>What 24 lines of 80 columns leave for the findings of a larger cluster.</summary>
    private const int MaxFindingLines = 7;

    /// <summary>Word wrap leaves some of the 80 columns unused.</summary>
    private const int CharactersPerLine = 70;

    private static readonly Style Green = new(Color.Green);
    private static readonly Style Yellow = new(Color.Yellow);
    private static readonly Style Red = new(Color.Red);

    /// <summary>Answers whether the cluster is healthy and when its work is done.</summary>
    public static IRenderable RenderSummary(ClusterStatus status, IReadOnlyList<JobView> jobs, IReadOnlyList<ClientView> clients)
    {
        bool isLarge = status.Nodes.Count > MaxNodes;
        Verdict verdict = isLarge ? Shorten(Verdict.Of(status, MaxNames)) : status.Verdict;
        List<IRenderable> parts =
        [
            .. SummarizeVerdict(verdict),
            .. SummarizeQueue(status).Select(line => new Message(line)),
            .. SummarizeSetAside(status).Select(line => new Message(line)),
            .. DescribeDepartedInQuarantine(status).Take(MaxNames).Select(line => new Message(line)),
        ];
        if (status.Nodes.Count > 0)
        {
            parts.AddRange([new Text(""), .. SummarizeNodes(status)]);
        }

        return new Rows([.. parts, .. WorkTables(jobs, clients, isSummary: true)]);
    }

    /// <summary>Renders the full form. Scripts parse it, so its lines and columns must stay, and new lines go last.</summary>
    /// <remarks>
    /// A terminal gets the summary's tables of clients and jobs, because whole job IDs would not fit. There they come last, since
    /// a live view crops its bottom.
    /// </remarks>
    public static IRenderable Render(
        ClusterStatus status, IReadOnlyList<JobView> jobs, IReadOnlyList<ClientView>? clients = null, bool isTerminal = false)
    {
        Verdict verdict = status.Verdict;
        string leader = status.Leader is null
            ? "none"
            : status.Nodes.FirstOrDefault(node => node.IsLeader)?.Name ?? status.Leader;
        List<IRenderable> parts =
        [
            new Message($"{verdict.Headline}. {verdict.Detail}", StyleOf(verdict)),
            .. verdict.Findings.Select(finding => new Message($"- {finding}")),
            new Text(""),
            new Message($"leader  {leader}, term {status.Term}, log index {status.AppliedIndex}"),
            .. DescribeWork(status).Select(line => new Message(line)),
        ];
        if (!status.Queue.LastKnown && status.Nodes.Count > 0 && status.NodesWanted > status.Nodes.Count)
        {
            parts.Add(new Message(
                $"target  {status.NodesWanted} nodes would finish each job within --drain-target, or give it a lane"));
        }

        parts.Add(new Text(""));
        parts.Add(NodeTable(status));
        int afterNodes = parts.Count;
        if (status.Queue is { MemoryBytes: > 0, LastKnown: false })
        {
            parts.AddRange([new Text(""), new Message($"memory  {DescribeRoom(status.Queue)}")]);
        }

        if (status.ClusterId is not null)
        {
            parts.Add(new Message($"cluster {status.ClusterId}"));
        }

        parts.AddRange(ListSetAside(status).Select(folder => new Message($"set aside {folder}")));
        parts.AddRange(DescribeDepartedInQuarantine(status).Select(line => new Message(line)));
        parts.InsertRange(isTerminal ? parts.Count : afterNodes, WorkTables(jobs, clients ?? [], isSummary: isTerminal));
        return new Rows(parts);
    }

    /// <summary>Whatever follows a problem's headline reads as its cause, so the work that is left comes after that.</summary>
    private static Message[] SummarizeVerdict(Verdict verdict)
    {
        Message[] findings = [.. verdict.Findings.Select(finding => new Message($"- {finding}"))];
        if (verdict.Health == ClusterHealth.Well || verdict.HeadlineParts is not { Work: not null } parts)
        {
            return [new($"{verdict.Headline}.", StyleOf(verdict)), new(verdict.Detail), .. findings];
        }

        var headline = new Message($"{parts.Summary}.", StyleOf(verdict));
        var detail = new Message($"{verdict.Detail} {verdict.Headline[$"{parts.Summary}. ".Length..]}.");
        return parts.Summary == Verdict.NeedsAttention ? [headline, .. findings, detail] : [headline, detail, .. findings];
    }

    /// <summary>Keeps the findings that fit, and at least one.</summary>
    private static Verdict Shorten(Verdict verdict)
    {
        List<string> shown = [];
        int lines = 0;
        foreach (string finding in verdict.Findings)
        {
            lines += 1 + (finding.Length / CharactersPerLine);
            if (lines > MaxFindingLines && shown.Count > 0)
            {
                shown.Add($"and {HumanFormat.Count(verdict.Findings.Count - shown.Count, "more problem")}; --verbose lists all");
                break;
            }

            shown.Add(finding);
        }

        return verdict with { Findings = shown };
    }

    private static IEnumerable<string> SummarizeQueue(ClusterStatus status)
    {
        QueueStatus queue = status.Queue;
        (long Count, string State)[] unfinished = queue.LastKnown
            ? [(queue.Pending + queue.Running, "unfinished")]
            : [(queue.Running, "running"), (queue.Pending - queue.Paused, "pending"), (queue.Paused, "paused")];
        (long Count, string State)[] all =
            [.. unfinished, (queue.Completed, "completed"), (queue.Pulled, "pulled"), (queue.Cancelled, "cancelled")];
        string counts = string.Join(", ", all.Where(jobs => jobs.Count > 0).Select(jobs => $"{jobs.Count} {jobs.State}"));
        if (counts.Length > 0)
        {
            yield return queue.LastKnown ? $"Jobs, as last known: {counts}." : $"Jobs: {counts}.";
        }

        if (queue.HistorySeconds > 0 && queue.MemoryBytes > queue.RoomBytes / 2)
        {
            yield return $"{(queue.RoomLimit == QueueRoom.OnDisk ? "Disk" : "Memory")}: {DescribeRoom(queue)}.";
        }

        if (queue.PausedWork is not null)
        {
            // The rules are separated by semicolons, which a batch's name may contain too.
            string rules = queue.PausedWork.Replace("; in batch ", ", or in batch ", StringComparison.Ordinal)
                .Replace("; of client ", ", or of client ", StringComparison.Ordinal)
                .Replace("; and ", ", or covered by any of ", StringComparison.Ordinal);
            yield return $"New jobs will be paused if they are {rules}.";
        }
    }

    /// <summary>These are no findings, because the cluster is well without them.</summary>
    private static IEnumerable<string> DescribeDepartedInQuarantine(ClusterStatus status) =>
        status.ListDepartedInQuarantine().Select(quarantine =>
            $"Node {quarantine.Node} has left, but is still quarantined, so lists with earlier results are incomplete. To "
            + $"accept those, run 'jobnode members release {quarantine.Node}'.");

    private static IEnumerable<string> ListSetAside(ClusterStatus status) =>
        status.Nodes.SelectMany(node => (node.SetAside ?? []).Select(path => $"{path} on {Verdict.NameOf(node)}"));

    private static IEnumerable<string> SummarizeSetAside(ClusterStatus status)
    {
        if (ListSetAside(status).ToArray() is [var first, .. var rest])
        {
            string more = rest.Length > 0 ? $", and {rest.Length} more that --verbose lists" : "";
            yield return $"Data set aside: {first}{more}. See {Manual.Link("docs/recovery.md#data-was-set-aside")}.";
        }
    }

    /// <summary>In a large cluster, nodes in trouble and voters come first.</summary>
    private static IEnumerable<IRenderable> SummarizeNodes(ClusterStatus status)
    {
        IReadOnlyList<MemberStatus> nodes = status.Nodes.Count <= MaxNodes
            ? status.Nodes
            : [.. status.Nodes.OrderByDescending(SeverityOf).ThenBy(node => !node.IsVoter)];
        var table = new ResponsiveTable("NODE", "ROLE", "STATE", "?>ITERATIONS/S");
        foreach (MemberStatus node in nodes.Take(MaxNodes))
        {
            // Without a leader, the figures are as old as its last report.
            bool isCurrent = node is { Alive: true, Version.Length: > 0 } && !status.Queue.LastKnown;
            table.AddRow(
                StyleOf(node),
                Verdict.NameOf(node),
                node.Role,
                StateOf(node),
                isCurrent ? HumanFormat.Compact(node.IterationsPerSecondNow) : "");
        }

        yield return table;
        if (nodes.Count > MaxNodes)
        {
            IEnumerable<string> rest = nodes.Skip(MaxNodes).CountBy(StateOf).Select(state => $"{state.Value} more {state.Key}");
            yield return new Message($"and {string.Join(", ", rest)}; --verbose lists all nodes");
        }
    }

    /// <summary>Workers that an autoscaler has removed must not crowd out a node that needs attention.</summary>
    private static int SeverityOf(MemberStatus node) => node switch
    {
        { Draining: true, IsVoter: false } => 1,
        { Alive: false } or { Quarantine: not null } or { Failure: not null } or { Differs: not null } or { Stalled: true } => 3,
        { Draining: true } or { EntriesBehind: > 0 } or { Warnings.Count: > 0 } => 2,
        _ => 0,
    };

    private static Style StyleOf(Verdict verdict) => verdict.Health switch
    {
        ClusterHealth.Well => Green,
        ClusterHealth.Concern when !verdict.Urgent => Yellow,
        _ => Red,
    };

    public static Style StyleOf(MemberStatus node) => StateOf(node) switch
    {
        "alive" => Style.Plain,
        "unreachable" or "quarantined" => Red,
        _ => Yellow,
    };

    public static string StateOf(MemberStatus node) => node switch
    {
        { Alive: false, Draining: true } => "drained",
        { Alive: false } => "unreachable",
        { Quarantine: not null } => "quarantined",
        { Failure: not null } => "failing",
        { Draining: true } => "draining",
        _ => "alive",
    };

    private static IEnumerable<IRenderable> WorkTables(
        IReadOnlyList<JobView> jobs, IReadOnlyList<ClientView> clients, bool isSummary)
    {
        ClientView[] busy = [.. clients.Where(client => client.Pending > 0)];
        if (busy.Length > 1)
        {
            yield return new Text("");
            yield return ClientTable(busy, isSummary);
        }

        if (jobs.Count > 0)
        {
            yield return new Text("");
            yield return JobTable(jobs, isSummary);
        }
    }

    private static IEnumerable<string> DescribeWork(ClusterStatus status)
    {
        QueueStatus queue = status.Queue;
        if (queue.Pending < 0)
        {
            yield return "queue   not known to this node yet";
            yield break;
        }

        string remaining = status.IterationsRemaining == 1
            ? "1 iteration left"
            : $"{HumanFormat.Compact(status.IterationsRemaining)} iterations left";
        if (queue.LastKnown)
        {
            yield return $"queue   {queue.Pending + queue.Running} unfinished, {queue.Completed} completed, "
                + $"{queue.Pulled} pulled, {queue.Cancelled} cancelled, as last known to this node";
            yield return $"work    {remaining}";
            yield break;
        }

        yield return $"queue   {queue.Pending} pending, {queue.Running} running, {queue.Completed} completed, "
            + $"{queue.Pulled} pulled, {queue.Cancelled} cancelled";
        if (queue.Paused > 0 || queue.PausedWork is not null)
        {
            yield return $"paused  {HumanFormat.Count(queue.Paused, "job")}"
                + (queue.PausedWork is null ? "" : $", and later jobs {queue.PausedWork}");
        }

        yield return $"work    {remaining}, {HumanFormat.Compact(status.IterationsPerSecondNow)}/s now, "
            + $"{HumanFormat.Compact(status.IterationsPerSecond)}/s at full load";
    }

    private static string DescribeRoom(QueueStatus queue)
    {
        double share = queue.MemoryBytes / (double)Math.Max(1, queue.RoomBytes ?? long.MaxValue);
        string used = share > 1 ? "more than" : $"{HumanFormat.Percent(share)} of";
        string history = queue.HistorySeconds > 0 ? $"; history reaches back {HumanFormat.Duration(queue.HistorySeconds)}" : "";
        string place = queue.RoomLimit == QueueRoom.OnDisk ? " on the voters' disks" : "";
        return $"the queue takes {queue.MemoryBytes >> 20} MiB, {used} its room{place}{history}";
    }

    private static ResponsiveTable NodeTable(ClusterStatus status)
    {
        var table = new ResponsiveTable(
            "NODE", "ROLE", "STATE", "?KERNEL", ">LANES", ">JOBS", ">NOW/S", "?>FULL/S", "+?VERSION", "+?ZONE");
        foreach (MemberStatus node in status.Nodes)
        {
            // The version is empty for a voter that has not reported since the leader started.
            string IfKnown(string text) => node.Version.Length > 0 ? text : "";
            table.AddRow(
                StyleOf(node),
                Verdict.NameOf(node),
                node.Role,
                StateOf(node),
                node.Isa,
                IfKnown($"{node.LanesBusy}/{node.Lanes}"),
                IfKnown($"{node.JobsHeld}"),
                IfKnown(HumanFormat.Compact(node.IterationsPerSecondNow)),
                IfKnown(HumanFormat.Compact(node.IterationsPerSecond)),
                node.Version,
                node.Zone);
            foreach (DeviceStatus device in node.Alive ? node.Devices ?? [] : [])
            {
                AddDevice(table, device, StyleOf(node));
            }
        }

        return table;
    }

    private static void AddDevice(ResponsiveTable table, DeviceStatus device, Style style)
    {
        string withoutProblem = device.Lanes > 0 ? "ready" : "opening";
        table.AddRow(
            style,
            $"  GPU {device.Number}",
            "",
            device.Problem is null ? withoutProblem : "unused",
            device.Name,
            $"{device.LanesBusy}/{device.Lanes}",
            "",
            HumanFormat.Compact(device.IterationsPerSecondNow),
            HumanFormat.Compact(device.IterationsPerSecond),
            "",
            "");
    }

    private static ResponsiveTable ClientTable(IEnumerable<ClientView> clients, bool isSummary)
    {
        ResponsiveTable table = isSummary
            ? new("~/CLIENT", ">UNFINISHED", ">COMPLETED", ">LEFT")
            : new("~/CLIENT", ">TO DO", ">TO PULL", ">LEFT");
        foreach (ClientView client in clients.OrderByDescending(client => client.Pending).Take(MaxClients))
        {
            table.AddRow(
                Style.Plain,
                client.Name ?? "unknown",
                $"{client.Pending}",
                $"{client.Completed}",
                DescribeTimeLeft(client, isSummary));
        }

        return table;
    }

    private static string DescribeTimeLeft(ClientView client, bool isSummary)
    {
        if (isSummary && client.Paused == client.Pending)
        {
            return "paused";
        }

        if (client.EtaSeconds is not { } seconds)
        {
            return "";
        }

        return isSummary ? HumanFormat.Estimate(seconds) : $"about {HumanFormat.Duration(seconds)}";
    }

    private static ResponsiveTable JobTable(IReadOnlyList<JobView> jobs, bool isSummary)
    {
        var table = new ResponsiveTable(
            "?JOB", "PROGRESS", isSummary ? ">ITERATIONS" : ">OF", ">LEFT", "+?*>PRIORITY", "+?BATCH", "+~/NAME");
        foreach (JobView job in jobs)
        {
            string id = isSummary ? ShortIds.Of(job.Id) : job.Id;
            table.AddRow(
                Style.Plain,
                id,
                DescribeProgress(job, isSummary),
                HumanFormat.Compact(job.Iterations),
                DescribeTimeLeft(job, isSummary),
                JobsVerb.PriorityOf(job),
                job.Batch ?? "",
                job.Name ?? id);
        }

        return table;
    }

    private static string DescribeProgress(JobView job, bool isSummary)
    {
        if (job.State != JobStates.Running)
        {
            return isSummary && job.Paused ? JobStates.Paused : job.State;
        }

        int filled = (int)(job.Progress * BarWidth);
        return $"{new string('#', filled)}{new string('.', BarWidth - filled)} {ChainProgress.Abbreviate(job),6}";
    }

    private static string DescribeTimeLeft(JobView job, bool isSummary)
    {
        if (job.EtaSeconds is not { } seconds)
        {
            return "";
        }

        return isSummary ? Terminal.ShortEstimate(seconds) : HumanFormat.Duration(seconds);
    }
}
