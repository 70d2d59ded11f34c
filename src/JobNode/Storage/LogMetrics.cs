using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace JobNode.Storage;

/// <summary>Metrics of the log. They have the names that DotNext's own log uses, which dashboards may ask for.</summary>
internal static class LogMetrics
{
    private static readonly Meter s_meter = new("jobnode");

    public static Histogram<long> AppendedBytes { get; } =
        s_meter.CreateHistogram<long>("entries-append-bytes", description: "Sizes of the log entries added");

    public static Counter<long> Appended { get; } =
        s_meter.CreateCounter<long>("entries-append-count", description: "Log entries added");

    public static Counter<long> Written { get; } =
        s_meter.CreateCounter<long>("entries-flush-count", description: "Log entries written to disk");

    public static Histogram<double> WriteMs { get; } =
        s_meter.CreateHistogram<double>("entries-flush-duration", "ms", "Time to write log entries to disk");

    /// <summary>The same in seconds, as version 0.1 had it.</summary>
    public static Histogram<double> Sync { get; } = InSeconds("jobnode.log_sync_duration", "Time to write log entries to disk");

    /// <summary>As in version 0.1, too.</summary>
    public static Histogram<double> Commit { get; } =
        InSeconds("jobnode.commit_duration", "Time until a log entry is committed and applied, on the leader");

    public static Counter<long> Committed { get; } =
        s_meter.CreateCounter<long>("entries-commit-count", description: "Log entries committed");

    public static Counter<long> Applied { get; } =
        s_meter.CreateCounter<long>("entries-apply-count", description: "Log entries applied to the jobs");

    public static Histogram<double> ApplyMs { get; } =
        s_meter.CreateHistogram<double>("entries-apply-duration", "ms", "Time to apply committed log entries to the jobs");

    public static Histogram<double> Calls { get; } = InSeconds("jobnode.http_request_duration", "Time to answer a call");

    /// <summary>How many calls were answered with each problem. Alerts need those that have not happened yet, too.</summary>
    public static ConcurrentDictionary<string, long> Refused { get; } = new(
        new[] { "disk-low", "internal", "no-quorum", "outcome-unknown", "queue-full", "too-many-jobs" }
            .Select(problem => KeyValuePair.Create(problem, 0L)));

    /// <summary>How often this process has set damaged data aside.</summary>
    public static int Corruptions { get; set; }

    private static Histogram<double> InSeconds(string name, string description) => s_meter.CreateHistogram(
        name,
        "s",
        description,
        tags: null,
        new InstrumentAdvice<double>
        {
            HistogramBucketBoundaries =
                [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
        });
}
