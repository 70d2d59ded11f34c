using System.Diagnostics.Metrics;
using JobNode.Runtime;

namespace JobNode.Storage;

/// <summary>Raft log metrics. They keep the names of DotNext's own log metrics, which dashboards may query.</summary>
internal static class LogMetrics
{
    public static Histogram<long> AppendedBytes { get; } =
        ProcessMetrics.Meter.CreateHistogram<long>("entries-append-bytes", description: "Size of appended log entries in bytes");

    public static Counter<long> Appended { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-append-count", description: "Total number of log entries appended");

    public static Counter<long> Written { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-flush-count", description: "Total number of log entries synced");

    public static Histogram<double> WriteMs { get; } = ProcessMetrics.Meter.CreateHistogram<double>(
        "entries-flush-duration", "ms", "Latency of writing and syncing a journal block in milliseconds");

    /// <summary><see cref="WriteMs"/> in seconds, under its version 0.1 name.</summary>
    public static Histogram<double> Sync { get; } = ProcessMetrics.CreateLatencyHistogram(
        "jobnode.log_sync_duration", "Latency of writing and syncing a journal block in seconds");

    /// <summary>This metric also keeps its version 0.1 name.</summary>
    public static Histogram<double> Commit { get; } = ProcessMetrics.CreateLatencyHistogram(
        "jobnode.commit_duration", "Latency of committing and applying a log entry on the leader in seconds");

    public static Counter<long> Committed { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-commit-count", description: "Total number of log entries committed");

    public static Counter<long> Applied { get; } =
        ProcessMetrics.Meter.CreateCounter<long>("entries-apply-count", description: "Total number of log entries applied");

    public static Histogram<double> ApplyMs { get; } = ProcessMetrics.Meter.CreateHistogram<double>(
        "entries-apply-duration", "ms", "Latency of applying a batch of committed log entries in milliseconds");

    /// <summary>The number of times this process has found its data corrupt at startup.</summary>
    public static int Corruptions { get; set; }
}
