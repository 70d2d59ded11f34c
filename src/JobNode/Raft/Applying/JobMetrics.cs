using System.Diagnostics.Metrics;
using JobNode.Jobs;
using JobNode.Runtime;

namespace JobNode.Raft.Applying;

/// <summary>
/// Counts the jobs in the entries that this node has proposed. So each entry counts on at most one node, and the sum over all
/// nodes is the cluster's total.
/// </summary>
internal sealed class JobMetrics
{
    private const double Minute = 60;
    private const double Hour = 60 * Minute;
    private const double Day = 24 * Hour;

    private static readonly Histogram<double> Duration = ProcessMetrics.Meter.CreateHistogram(
        "jobnode.job_duration",
        "s",
        "Time from a job's enqueue to its result in seconds, counted by the leader",
        tags: null,
        new InstrumentAdvice<double>
        {
            HistogramBucketBoundaries =
            [
                0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, Minute, 3 * Minute, 10 * Minute, 30 * Minute, Hour, 3 * Hour,
                10 * Hour, Day, 3 * Day, 10 * Day, 30 * Day,
            ],
        });

    // Only the thread that applies the log writes these.
    private long _enqueued;
    private long _completed;
    private long _cancelled;
    private long _delivered;

    public void Add(JobTally entry)
    {
        _enqueued += entry.Enqueued;
        _completed += entry.CompletedAfterMs.Count;
        _cancelled += entry.Cancelled;
        _delivered += entry.Delivered;
        foreach (long milliseconds in entry.CompletedAfterMs)
        {
            Duration.Record(milliseconds / 1e3);
        }
    }

    public void AddTo(Meter meter)
    {
        AddCounter("jobs_enqueued", "jobs enqueued", () => _enqueued);
        AddCounter("jobs_completed", "jobs completed", () => _completed);
        AddCounter("jobs_cancelled", "jobs cancelled", () => _cancelled);
        AddCounter("results_delivered", "results returned by pulls, with every redelivery,", () => _delivered);

        void AddCounter(string name, string counted, Func<long> read) => meter.CreateObservableCounter(
            $"jobnode.{name}", read, description: $"Total number of {counted} while this node was the leader");
    }
}
