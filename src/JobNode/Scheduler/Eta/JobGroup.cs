using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Scheduler.Eta;

/// <summary>The simulation's unit of work: one job, or jobs of similar size from one queue that run back to back.</summary>
/// <param name="first">The first job.</param>
/// <param name="left">The first job's remaining iterations.</param>
internal sealed class JobGroup(in JobRecord first, double left)
{
    public int ClientNumber { get; } = first.ClientNumber;

    /// <summary>Priority within the client's own jobs.</summary>
    public int Priority { get; } = first.Priority;

    /// <summary>Priority across clients.</summary>
    public int Rank { get; } = first.GlobalPriority;

    public HashFunction Function { get; } = HashFunction.Of(first.Function);

    public bool IsShort { get; } = SchedulingPolicy.IsShort(first.Iterations, first.Function);

    public bool IsOverdue { get; init; }

    /// <inheritdoc cref="DispatchedJob.Passes"/>
    public int Passes { get; init; } = 1;

    /// <summary>See <see cref="StartedJob.Slowdown"/>.</summary>
    public double? Slowdown { get; init; }

    /// <summary>See <see cref="StartedJob.UrgentSeconds"/>.</summary>
    public double? UrgentSeconds { get; init; }

    /// <summary>Whether more jobs may be added.</summary>
    public bool IsOpen { get; init; }

    /// <summary>Its queue and size class.</summary>
    public (int Queue, int Size) Key { get; init; }

    /// <summary>Mean remaining iterations per job.</summary>
    public double Left { get; private set; } = left;

    /// <summary>The mean time at which the jobs were enqueued, on the log's clock.</summary>
    public double EnqueuedMs { get; private set; } = first.EnqueuedMs;

    public int Jobs { get; private set; } = 1;

    /// <summary>The first job's sequence number in its queue.</summary>
    public ulong FirstSequence { get; } = first.Sequence;

    public ulong LastSequence { get; private set; } = first.Sequence;

    /// <summary>Iterations of the smallest and the largest job.</summary>
    public (ulong Min, ulong Max) Sizes { get; private set; } = (first.Iterations, first.Iterations);

    /// <summary>The trailing run of equal-sized jobs: their iterations and their count.</summary>
    public (ulong Size, int Jobs) Run { get; private set; } = (first.Iterations, 1);

    /// <summary>The ETA of the first job.</summary>
    public JobEta First { get; set; } = JobEta.Unknown;

    /// <summary>The ETA of the last job.</summary>
    public JobEta Last { get; set; } = JobEta.Unknown;

    /// <summary>An upper bound on the end of every job in the group.</summary>
    public double End => Math.Max(First.End, Last.End);

    public void Add(in JobRecord job)
    {
        Jobs++;
        Left += (job.Iterations - job.Done - Left) / Jobs;
        EnqueuedMs += (job.EnqueuedMs - EnqueuedMs) / Jobs;
        LastSequence = job.Sequence;
        Sizes = (Math.Min(Sizes.Min, job.Iterations), Math.Max(Sizes.Max, job.Iterations));
        Run = (job.Iterations, job.Iterations == Run.Size ? Run.Jobs + 1 : 1);
    }

    public void Begin(double now) => First = new JobEta(now, double.NaN);

    public void Finish(double now)
    {
        double secondsPerJob = (now - First.Start) / Jobs;
        First = First with { End = First.Start + secondsPerJob };
        Last = new JobEta(now - secondsPerJob, now);
    }

    /// <summary>Interpolates a job's ETA by size, or by sequence number if all sizes are equal.</summary>
    public JobEta At(ulong sequence, ulong size)
    {
        double fraction = 0;
        if (Sizes.Min < Sizes.Max)
        {
            fraction = Math.Clamp(((double)size - Sizes.Min) / (Sizes.Max - Sizes.Min), 0, 1);
        }
        else if (FirstSequence < LastSequence)
        {
            fraction = (double)(sequence - FirstSequence) / (LastSequence - FirstSequence);
        }

        return new JobEta(
            double.Lerp(First.Start, Last.Start, fraction), Math.Min(End, double.Lerp(First.End, Last.End, fraction)));
    }
}
