using System.Runtime.CompilerServices;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>
/// The counts and progress of a batch, or of one client's part of it. Whatever it remembers beyond the retained jobs must be
/// in <see cref="SavedTotals"/>.
/// </summary>
internal sealed class BatchTotals
{
    private CountByState _counts;
    private Int128 _iterations;
    private Int128 _iterationsDone;

    /// <summary>The number of jobs that are retained, in any state.</summary>
    public int Retained { get; private set; }

    /// <summary>The number of pending jobs that are paused.</summary>
    public int Paused { get; private set; }

    /// <summary>Null until a job is evicted.</summary>
    public EvictedJobs? Evicted { get; set; }

    public long EvictedCount => Evicted is null ? 0 : Evicted.Pulled + Evicted.Unpulled + Evicted.Cancelled;

    /// <summary>Of a client's part: the source key that all its jobs were sent with, or zero if there is no such key.</summary>
    public ulong Source { get; set; }

    /// <summary>Total iterations, excluding cancelled jobs.</summary>
    public double Iterations => (double)_iterations + (Evicted?.Iterations ?? 0);

    /// <summary>The part of <see cref="Iterations"/> completed as of the latest checkpoints.</summary>
    public double IterationsDone => (double)_iterationsDone + (Evicted?.Iterations ?? 0);

    public long LastEnqueuedMs { get; private set; }

    public long LastCompletedMs { get; private set; }

    public long LastCancelledMs { get; private set; }

    /// <summary>The number of retained jobs in a state.</summary>
    public int this[JobState state] => _counts[(int)state];

    /// <summary>Adds a job to the counts (delta = 1) or subtracts it (delta = -1).</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        _counts[(int)job.State] += delta;
        Retained += delta;
        Paused += job.IsPaused ? delta : 0;
        LastEnqueuedMs = Math.Max(LastEnqueuedMs, job.EnqueuedMs);
        if (job.State == JobState.Cancelled)
        {
            LastCancelledMs = Math.Max(LastCancelledMs, job.FinishedMs);
        }
        else
        {
            LastCompletedMs = Math.Max(LastCompletedMs, job.FinishedMs);
            _iterations += delta * (Int128)job.Iterations;
            _iterationsDone += delta * (Int128)(job.State == JobState.Pending ? job.Done : job.Iterations);
        }
    }

    /// <summary>Keeps counting a job that <see cref="UpdateCounts"/> has subtracted for good.</summary>
    public void AddEvicted(in JobRecord job)
    {
        Evicted ??= new EvictedJobs();
        Evicted.Unpulled += job.State == JobState.Completed ? 1 : 0;
        Evicted.Pulled += job.State == JobState.Pulled ? 1 : 0;
        Evicted.Cancelled += job.State == JobState.Cancelled ? 1 : 0;
        Evicted.Iterations += job.State == JobState.Cancelled ? 0 : job.Iterations;
    }

    /// <summary>Stops counting some of the evicted jobs.</summary>
    public void RemoveEvicted(EvictedJobs jobs) => Evicted = new EvictedJobs
    {
        Unpulled = Evicted!.Unpulled - jobs.Unpulled,
        Pulled = Evicted.Pulled - jobs.Pulled,
        Cancelled = Evicted.Cancelled - jobs.Cancelled,
        Iterations = Evicted.Iterations - jobs.Iterations,
    };

    public void Restore(BatchTimes times) =>
        (LastEnqueuedMs, LastCompletedMs, LastCancelledMs) = (times.LastEnqueuedMs, times.LastCompletedMs, times.LastCancelledMs);

    public bool HasTimeAfter(long timeMs) => Math.Max(LastEnqueuedMs, Math.Max(LastCompletedMs, LastCancelledMs)) > timeMs;

    public void RewindClock(long timeMs) => (LastEnqueuedMs, LastCompletedMs, LastCancelledMs) =
        (Math.Min(LastEnqueuedMs, timeMs), Math.Min(LastCompletedMs, timeMs), Math.Min(LastCancelledMs, timeMs));

    [InlineArray(1 + (int)JobState.Cancelled)]
    private struct CountByState
    {
        private int _first;
    }
}
