using System.Diagnostics.Metrics;
using JobNode.Runtime;

namespace JobNode.Storage;

/// <summary>Metrics of the log. They have the names that DotNext's own log uses, which dashboards may ask for.</summary>
internal static class LogMetrics
{
    public static Histogram<long> AppendedBytes { get; } =
        ProcessMetrics.Meter.CreateHistogram<long>("entries-append-bytes", description: "Sizes of the log entries added");

    public static Counter<long> Appended { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-append-count", description: "Log entries added");

    public static Counter<long> Written { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-flush-count", description: "Log entries written to disk");

    public static Histogram<double> WriteMs { get; } =
        ProcessMetrics.Meter.CreateHistogram<double>("entries-flush-duration", "ms", "Time to write log entries to disk");

    /// <summary>The same in seconds, as version 0.1 had it.</summary>
    public static Histogram<double> Sync { get; } =
        ProcessMetrics.CreateLatencyHistogram("jobnode.log_sync_duration", "Time to write log entries to disk");

    /// <summary>As in version 0.1, too.</summary>
    public static Histogram<double> Commit { get; } =
        ProcessMetrics.CreateLatencyHistogram("jobnode.commit_duration", "Time until a log entry is committed and applied, on the leader");

    public static Counter<long> Committed { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-commit-count", description: "Log entries committed");

    public static Counter<long> Applied { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-apply-count", description: "Log entries applied to the jobs");

    public static Histogram<double> ApplyMs { get; } =
        ProcessMetrics.Meter.CreateHistogram<double>("entries-apply-duration", "ms", "Time to apply committed log entries to the jobs");

    /// <summary>How often this process has set damaged data aside.</summary>
    public static int Corruptions { get; set; }
}
