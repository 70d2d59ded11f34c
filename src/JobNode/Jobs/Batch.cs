using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>A job's name and batch membership. A job with neither has no label.</summary>
internal readonly struct Label : ITableItem
{
    public UInt128 Job { get; init; }

    public ShortText Name { get; init; }

    /// <summary>The batch key, or zero if the job is not in a batch.</summary>
    public UInt128 Batch { get; init; }

    /// <summary>The job's sequence number within the batch.</summary>
    public ulong Sequence { get; init; }

    /// <summary>
    /// One-based slot of the <see cref="LongName"/>, or 0 if there is none. Excluded from the hash because slots differ between
    /// nodes.
    /// </summary>
    public int LongNameSlot { get; init; }

    UInt128 ITableItem.Key => Job;

    public UInt128 Hash() =>
        new StateHash(StateHash.ItemKind.Label).Add(Job).Add(Batch).Add(Sequence).AddBytes(Name).Finish();
}

/// <summary>The tail of a job name that does not fit inline in its <see cref="Label"/>.</summary>
internal readonly struct LongName : ITableItem
{
    public UInt128 Job { get; init; }

    public TextOverflow Overflow { get; init; }

    UInt128 ITableItem.Key => Job;

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.LongName).Add(Job).AddBytes(Overflow).Finish();
}

/// <summary>A named group of jobs. It is removed together with its last job.</summary>
internal readonly struct BatchRecord : ITableItem
{
    /// <summary>Derived from the name.</summary>
    public UInt128 Key { get; init; }

    public ShortText Name { get; init; }

    public TextOverflow NameOverflow { get; init; }

    /// <summary>The sequence number of the next job added to the batch.</summary>
    public ulong NextSequence { get; init; }

    public UInt128 Hash()
    {
        StateHash hash = new StateHash(StateHash.ItemKind.Batch).Add(Key).Add(NextSequence).AddBytes(Name);
        return (Name.HasOverflow ? hash.AddBytes(NameOverflow) : hash).Finish();
    }
}

/// <summary>In-memory index of a batch: its jobs in enqueue order, per-state counts, and overall progress.</summary>
internal sealed class Batch
{
    private readonly int[] _counts = new int[1 + (int)JobState.Cancelled];

    public SequenceQueue Jobs { get; } = new();

    /// <summary>Total iterations, excluding cancelled jobs.</summary>
    public Int128 Iterations { get; private set; }

    /// <summary>The part of <see cref="Iterations"/> completed as of the latest checkpoints.</summary>
    public Int128 IterationsDone { get; private set; }

    /// <summary>The number of pending jobs that are paused.</summary>
    public int Paused { get; private set; }

    public int this[JobState state] => _counts[(int)state];

    /// <summary>
    /// Adds a job to the counts (delta = 1) or subtracts it (delta = -1), and updates its state in <see cref="Jobs"/>.
    /// </summary>
    public void UpdateCounts(in JobRecord job, ulong sequence, int delta)
    {
        Jobs.SetState(sequence, delta > 0 ? job.State : JobState.None);
        _counts[(int)job.State] += delta;
        Paused += job.IsPaused ? delta : 0;
        if (job.State != JobState.Cancelled)
        {
            Iterations += delta * (Int128)job.Iterations;
            IterationsDone += delta * (Int128)(job.State == JobState.Pending ? job.Done : job.Iterations);
        }
    }
}
