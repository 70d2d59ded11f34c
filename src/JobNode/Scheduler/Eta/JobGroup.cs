using JobNode.Jobs;

namespace JobNode.Scheduler.Eta;

/// <summary>Work in a forecast: a job, or jobs of a queue that are about as long and run one after another.</summary>
/// <param name="first">Its first job.</param>
/// <param name="left">The iterations left of that job.</param>
internal sealed class JobGroup(in JobRecord first, double left)
{
    public int Client { get; } = first.Client;

    /// <summary>Its priority among the jobs of its client.</summary>
    public int Priority { get; } = first.Priority;

    /// <summary>Its priority among the jobs of all clients.</summary>
    public int Rank { get; } = first.GlobalPriority;

    public bool IsShort { get; } = SchedulingPolicy.IsShort(first.Iterations);

    public bool IsOverdue { get; init; }

    /// <summary>See <see cref="StartedJob.Slowdown"/>.</summary>
    public double Slowdown { get; init; } = 1;

    /// <summary>Whether more jobs may be added.</summary>
    public bool IsOpen { get; init; }

    /// <summary>Its queue and size class.</summary>
    public (int Queue, int Size) Key { get; init; }

    /// <summary>Iterations left of each job, on average.</summary>
    public double Left { get; private set; } = left;

    public int Jobs { get; private set; } = 1;

    /// <summary>The place of the first job in its queue.</summary>
    public ulong FirstSequence { get; } = first.Sequence;

    public ulong LastSequence { get; private set; } = first.Sequence;

    /// <summary>Iterations of its smallest and of its largest job.</summary>
    public (ulong Min, ulong Max) Sizes { get; private set; } = (first.Iterations, first.Iterations);

    /// <summary>The iterations of the latest job, and how many in a row had as many.</summary>
    public (ulong Size, int Jobs) Run { get; private set; } = (first.Iterations, 1);

    /// <summary>When its first job starts and ends.</summary>
    public JobEta First { get; set; } = JobEta.Unknown;

    /// <summary>When its last job starts and ends.</summary>
    public JobEta Last { get; set; } = JobEta.Unknown;

    /// <summary>None of its jobs ends later.</summary>
    public double End => Math.Max(First.End, Last.End);

    public void Add(in JobRecord job)
    {
        Left += (job.Iterations - job.Done - Left) / ++Jobs;
        LastSequence = job.Sequence;
        Sizes = (Math.Min(Sizes.Min, job.Iterations), Math.Max(Sizes.Max, job.Iterations));
        Run = (job.Iterations, job.Iterations == Run.Size ? Run.Jobs + 1 : 1);
    }

    public void Begin(double now) => First = new JobEta(now, double.NaN);

    public void Finish(double now)
    {
        double each = (now - First.Start) / Jobs;
        First = First with { End = First.Start + each };
        Last = new JobEta(now - each, now);
    }

    /// <summary>When one of its jobs starts and ends: by size, or by place if all are equal.</summary>
    public JobEta At(ulong sequence, ulong size)
    {
        double fraction = Sizes.Min < Sizes.Max ? Math.Clamp(((double)size - Sizes.Min) / (Sizes.Max - Sizes.Min), 0, 1)
            : FirstSequence < LastSequence ? (double)(sequence - FirstSequence) / (LastSequence - FirstSequence)
            : 0;
        return new JobEta(double.Lerp(First.Start, Last.Start, fraction), Math.Min(End, double.Lerp(First.End, Last.End, fraction)));
    }
}
