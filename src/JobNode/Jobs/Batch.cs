using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The name and batch of a job. Jobs without either have no label.</summary>
internal readonly struct Label : ITableItem
{
    public UInt128 Job { get; init; }

    public ShortText Name { get; init; }

    /// <summary>Key of its batch; zero for none.</summary>
    public UInt128 Batch { get; init; }

    /// <summary>The job's place in the batch.</summary>
    public ulong Sequence { get; init; }

    /// <summary>The slot of its <see cref="LongName"/> plus 1; 0 for none. Not part of the hash, because slots differ between
    /// nodes.</summary>
    public int LongNameSlot { get; init; }

    UInt128 ITableItem.Key => Job;

    public UInt128 Hash() =>
        new StateHash(StateHash.ItemKind.Label).Add(Job).Add(Batch).Add(Sequence).AddBytes(Name).Finish();
}

/// <summary>The end of a job's name that is too long for its label.</summary>
internal readonly struct LongName : ITableItem
{
    public UInt128 Job { get; init; }

    public TextOverflow Overflow { get; init; }

    UInt128 ITableItem.Key => Job;

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.LongName).Add(Job).AddBytes(Overflow).Finish();
}

/// <summary>A group of jobs. It exists as long as any of its jobs does.</summary>
internal readonly struct BatchRecord : ITableItem
{
    /// <summary>Derived from the name.</summary>
    public UInt128 Key { get; init; }

    public ShortText Name { get; init; }

    public TextOverflow NameOverflow { get; init; }

    /// <summary>The place for its next job.</summary>
    public ulong NextSequence { get; init; }

    public UInt128 Hash()
    {
        StateHash hash = new StateHash(StateHash.ItemKind.Batch).Add(Key).Add(NextSequence).AddBytes(Name);
        return (Name.HasOverflow ? hash.AddBytes(NameOverflow) : hash).Finish();
    }
}

/// <summary>The jobs of a batch in order of arrival, how many there are in each state, and how much of the work is
/// done.</summary>
internal sealed class Batch
{
    private readonly int[] _counts = new int[1 + (int)JobState.Cancelled];

    public SequenceQueue Jobs { get; } = new();

    /// <summary>Iterations of all jobs that were not cancelled.</summary>
    public Int128 Iterations { get; private set; }

    /// <summary>How many of them were done at the last checkpoints.</summary>
    public Int128 IterationsDone { get; private set; }

    /// <summary>How many of the pending jobs are paused.</summary>
    public int Paused { get; private set; }

    public int this[JobState state] => _counts[(int)state];

    /// <summary>Counts the job at this place in <see cref="Jobs"/>: 1 adds it, and -1 takes it out.</summary>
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
