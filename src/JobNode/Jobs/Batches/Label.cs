using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;
using JobNode.Jobs.Text;

namespace JobNode.Jobs.Batches;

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

    /// <summary>The last run that sent the job, if any. Excluded from the hash too.</summary>
    public RunSlot Run { get; init; }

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
