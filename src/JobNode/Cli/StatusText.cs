using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Settings;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli;

/// <summary>Renders the <c>status</c> and <c>top</c> screens.</summary>
internal static class StatusText
{
    private const int BarWidth = 16;

    /// <summary>Only the clients with the most pending jobs are shown.</summary>
    private const int MaxClients = 10;

    private static readonly Style Green = new(Color.Green);
    private static readonly Style Yellow = new(Color.Yellow);
    private static readonly Style Red = new(Color.Red);

    public static IRenderable Render(
        ClusterStatus status, IReadOnlyList<JobView> jobs, IReadOnlyList<ClientView>? clients = null)
    {
        Verdict verdict = status.Verdict;
        List<IRenderable> parts =
        [
            new Text($"{verdict.Headline}. {verdict.Detail}", verdict.Health switch
            {
                "well" => Green,
                "concern" => Yellow,
                _ => Red,
            }),
            .. verdict.Findings.Select(finding => new Text($"- {finding}")),
            new Text(""),
            new Text($"leader  {status.Leader ?? "none"}, term {status.Term}, log index {status.AppliedIndex}"),
            .. DescribeWork(status).Select(line => new Text(line)),
        ];
        if (!status.Queue.LastKnown && status.Nodes.Count > 0 && status.NodesWanted > status.Nodes.Count)
        {
            parts.Add(new Text(
                $"target  {status.NodesWanted} nodes would finish each job within --drain-target, or give it a lane"));
        }

        parts.Add(new Text(""));
        parts.Add(NodeTable(status));
        ClientView[] busy = [.. (clients ?? []).Where(client => client.Pending > 0)];
        if (busy.Length > 1)
        {
            parts.Add(new Text(""));
            parts.Add(ClientTable(busy));
        }

        if (jobs.Count > 0)
        {
            parts.Add(new Text(""));
            parts.Add(JobTable(jobs));
        }

        return new Rows(parts);
    }

    private static IEnumerable<string> DescribeWork(ClusterStatus status)
    {
        QueueStatus queue = status.Queue;
        if (queue.Pending < 0)
        {
            yield return "queue   not known to this node yet";
            yield break;
        }

        string remaining = $"{HumanFormat.Compact(status.IterationsRemaining)} iterations left";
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

    private static ResponsiveTable NodeTable(ClusterStatus status)
    {
        var table = new ResponsiveTable(
            "NODE", "ROLE", "STATE", "?KERNEL", ">LANES", ">JOBS", ">NOW/S", "?>FULL/S", "+?VERSION", "+?ZONE");
        foreach (MemberStatus node in status.Nodes)
        {
            // The version is empty for a voter that has not reported since the leader started.
            string IfKnown(string text) => node.Version.Length > 0 ? text : "";
            string state = node switch
            {
                { Alive: false, Draining: true } => "drained",
                { Alive: false } => "unreachable",
                { Quarantine: not null } => "quarantined",
                { Failure: not null } => "failing",
                { Draining: true } => "draining",
                _ => "alive",
            };
            table.AddRow(
                state switch
                {
                    "alive" => Style.Plain,
                    "unreachable" or "quarantined" => Red,
                    _ => Yellow,
                },
                Verdict.NameOf(node),
                node.Role,
                state,
                node.Isa,
                IfKnown($"{node.LanesBusy}/{node.Lanes}"),
                IfKnown($"{node.JobsHeld}"),
                IfKnown(HumanFormat.Compact(node.IterationsPerSecondNow)),
                IfKnown(HumanFormat.Compact(node.IterationsPerSecond)),
                node.Version,
                node.Zone);
        }

        return table;
    }

    private static ResponsiveTable ClientTable(IEnumerable<ClientView> clients)
    {
        var table = new ResponsiveTable("~CLIENT", ">TO DO", ">TO PULL", ">LEFT");
        foreach (ClientView client in clients.OrderByDescending(client => client.Pending).Take(MaxClients))
        {
            table.AddRow(
                Style.Plain,
                client.Name ?? "unknown",
                $"{client.Pending}",
                $"{client.Completed}",
                client.EtaSeconds is { } seconds ? $"about {HumanFormat.Duration(seconds)}" : "");
        }

        return table;
    }

    private static ResponsiveTable JobTable(IReadOnlyList<JobView> jobs)
    {
        var table = new ResponsiveTable("?JOB", "PROGRESS", ">OF", ">LEFT", "+?BATCH", "+~NAME");
        foreach (JobView job in jobs)
        {
            int filled = (int)(job.Progress * BarWidth);
            table.AddRow(
                Style.Plain,
                job.Id,
                job.State == "running"
                    ? $"{new string('#', filled)}{new string('.', BarWidth - filled)} {HumanFormat.Percent(job.Progress),6}"
                    : job.State,
                HumanFormat.Compact(job.Iterations),
                job.EtaSeconds is { } seconds ? HumanFormat.Duration(seconds) : "",
                job.Batch ?? "",
                job.Name ?? job.Id);
        }

        return table;
    }
}
