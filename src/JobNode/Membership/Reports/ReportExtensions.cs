using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Membership.Reports;

internal static class ReportExtensions
{
    /// <summary>How many pauses a report names. The list must stay short, because every node receives it once a second.</summary>
    private const int MaxListedPauses = 100;

    /// <summary>The longest that a saturated leader's rate is remembered (<see cref="SetFedRate"/>). It exceeds the time that it
    /// takes to replace a lost worker.</summary>
    private const double MaxFedRateSeconds = 300;

    public static Member? FindMember(this Report report, string id) => report.Members.FirstOrDefault(member => member.Id == id);

    /// <summary>Whether a node has the warning that its cluster port is on loopback, out of its peers' reach. Callers use this to
    /// omit other warnings, which would be mere symptoms.</summary>
    public static bool IsOnLoopback(this Member node) => node.Warnings.Contains(node.LoopbackProblem);

    /// <summary>Returns a copy without the workers, whose number is unbounded.</summary>
    public static Report Summarize(this Report report)
    {
        var summary = new Report
        {
            Pending = report.Pending,
            Running = report.Running,
            Completed = report.Completed,
            AwaitingRetry = report.AwaitingRetry,
            Pulled = report.Pulled,
            Cancelled = report.Cancelled,
            IterationsLeft = report.IterationsLeft,
            SecondsLeft = report.SecondsLeft,
            IterationsDue = report.IterationsDue,
            RateToKeep = report.RateToKeep,
            FedShare = report.FedShare,
            FedRate = report.FedRate,
            FedRateSeconds = report.FedRateSeconds,
            Totals = report.Totals,
            Paused = report.Paused,
            PausedWork = report.PausedWork,
            Refusals = { report.Refusals },
            QueueBytes = report.QueueBytes,
            HistoryMs = report.HistoryMs,
            Differences = { report.Differences },
        };
        if (report.HasConfigDigest)
        {
            summary.ConfigDigest = report.ConfigDigest;
        }

        if (report.HasHoldings)
        {
            summary.Holdings = report.Holdings;
        }

        summary.Members.Add(report.Members.Where(member => member.IsVoter));
        return summary;
    }

    /// <summary>Sets all that a report says about the queue, so that its figures agree with each other.</summary>
    public static void SetCounts(this Report report, JobTables tables, ulong running, double unsavedIterations, int quota)
    {
        ulong unfinished = (ulong)tables.Queues.Pending.Count;
        report.Paused = (ulong)tables.Queues.Pending.PausedCount;

        // The running jobs were counted earlier, and some may have finished or been paused since.
        report.Running = Math.Min(running, unfinished - report.Paused);
        report.Pending = unfinished - report.Running;
        report.Completed = (ulong)tables.Queues.Completed.Count;
        report.AwaitingRetry = (ulong)tables.Deliveries.Leases.Retries.Count();
        report.Pulled = (ulong)tables.Queues.Pulled.Count;
        report.Cancelled = (ulong)tables.Queues.Cancelled.Count;
        report.IterationsLeft = Math.Max(0, (double)tables.Queues.Pending.IterationsLeft - unsavedIterations);
        report.QueueBytes = tables.Footprint.Bytes;
        report.HistoryMs = tables.HistoryMs;
        report.Holdings = (uint)tables.Holdings;
        report.Refusals.Clear();
        report.Refusals.Add(Refusals.Of(tables, quota));
        report.Pauses.Clear();
        report.Pauses.Add(tables.Pauses.All.Take(MaxListedPauses));
        report.PausedWork = Describe(report.Pauses);
        int unlisted = tables.Pauses.All.Count - MaxListedPauses;
        if (unlisted > 0)
        {
            report.PausedWork += $"; and {unlisted} more";
        }
    }

    /// <summary>Returns a copy that names only one client's pauses. Even a rule for all clients names somebody's batch.</summary>
    public static Report ConfineTo(this Report report, string client) =>
        new(report) { PausedWork = Describe(report.Pauses.Where(pause => pause.ClientName == client)) };

    /// <summary>
    /// Sets the fed rate: the hash rate that a saturated leader, which cannot hand out jobs fast enough for all lanes, keeps
    /// busy. It caps the size that is recommended to autoscalers. An election or the loss of workers interrupts the saturation,
    /// and without the cap, an autoscaler would at once launch all the workers that the queue could use. So the rate is
    /// remembered for as long as the saturation has lasted, up to <see cref="MaxFedRateSeconds"/>.
    /// </summary>
    /// <param name="report">A new report, with its counts, totals and fed share.</param>
    /// <param name="last">The report before it, which may be from another leader.</param>
    /// <param name="elapsed">The time between the two.</param>
    public static void SetFedRate(this Report report, Report? last, TimeSpan elapsed)
    {
        bool hasWork = report.Pending + report.Running > report.Paused;
        if (report.FedShare > 0)
        {
            // FedShare is the fraction of the lanes that were busy, averaged over a past interval. Convert it to a rate only when
            // it changes: if workers have come or gone since it was measured, the old share does not fit the new capacity.
            bool isNewSample = last is null || !last.FedShare.Equals(report.FedShare);
            report.FedRate = isNewSample ? report.FedShare * report.Totals.FullRate : last!.FedRate;
            report.FedRateSeconds = Math.Min(MaxFedRateSeconds, (last?.FedRateSeconds ?? 0) + elapsed.TotalSeconds);
        }
        else if (hasWork && last is not null && last.FedRateSeconds > elapsed.TotalSeconds)
        {
            report.FedRate = last.FedRate;
            report.FedRateSeconds = last.FedRateSeconds - elapsed.TotalSeconds;
        }
    }

    public static Totals ToTotals(this IReadOnlyCollection<Member> members)
    {
        Member[] alive = [.. members.Where(member => !member.IsUnreachable)];
        int workers = alive.Count(member => !member.IsVoter);
        return new Totals
        {
            Alive = (uint)alive.Length,
            Workers = (uint)workers,
            UnreachableWorkers = (uint)(members.Count(member => !member.IsVoter) - workers),
            Threads = (uint)alive.Sum(member => member.Threads),
            FullRate = alive.Sum(member => member.FullRate),
            Rate = alive.Sum(member => member.Rate),
            DeviceFullRate = alive.SelectMany(member => member.Devices).Sum(device => device.FullRate),
            DeviceRate = alive.SelectMany(member => member.Devices).Sum(device => device.Rate),
        };
    }

    private static string Describe(IEnumerable<Pause> pauses) => string.Join("; ", pauses.Select(pause => pause.Name));
}
