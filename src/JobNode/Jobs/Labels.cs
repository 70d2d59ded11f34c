using System.Text;
using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The names of jobs, and the batches that they belong to.</summary>
internal sealed class Labels
{
    private readonly Dictionary<UInt128, Batch> _batches = [];

    public Table<Label> Records { get; } = new();

    /// <summary>The ends of the few names that are too long for a label.</summary>
    public Table<LongName> LongNames { get; } = new();

    public Table<BatchRecord> Batches { get; } = new();

    public UInt128 Digest => Records.Digest + LongNames.Digest + Batches.Digest;

    public long FreeBytes => Records.FreeBytes + LongNames.FreeBytes;

    public UInt128 RecomputeDigest() => Records.RecomputeDigest() + LongNames.RecomputeDigest() + Batches.RecomputeDigest();

    /// <summary>The place of the first job of each batch, by the batch's key.</summary>
    public Dictionary<UInt128, ulong> FirstSequences => _batches.ToDictionary(pair => pair.Key, pair => pair.Value.Jobs.First);

    /// <summary>Returns null if the batch has no jobs.</summary>
    public Batch? FindBatch(UInt128 key) => _batches.GetValueOrDefault(key);

    /// <summary>The key of a job's batch; zero for none.</summary>
    public UInt128 BatchOf(UInt128 job) => Records.Find(job) is >= 0 and int slot ? Records[slot].Batch : UInt128.Zero;

    public string NameOf(in Label label) =>
        label.Name.ToString(label.LongNameSlot == 0 ? default : LongNames[label.LongNameSlot - 1].Overflow);

    /// <summary>Whether the name in this slot contains a text, in any case.</summary>
    public bool NameContains(int slot, string text) => Records[slot].Name.HasOverflow
        ? NameOf(Records[slot]).Contains(text, StringComparison.OrdinalIgnoreCase)
        : Records[slot].Name.Contains(text);

    /// <summary>Names a new job, and appends it to its batch. Without a name or batch, it gets no label.</summary>
    public void Add(int jobSlot, UInt128 job, string name, UInt128 batchKey, string batch)
    {
        if (name.Length == 0 && batchKey == UInt128.Zero)
        {
            return;
        }

        byte[] utf8 = Encoding.UTF8.GetBytes(name);
        Records.Add(new Label
        {
            Job = job,
            Name = ShortText.From(utf8),
            Batch = batchKey,
            Sequence = batchKey == UInt128.Zero ? 0 : ReserveInBatch(batchKey, batch).Jobs.Append(jobSlot),
            LongNameSlot = utf8.Length <= ShortText.InlineBytes ? 0
                : LongNames.Add(new LongName { Job = job, Overflow = TextOverflow.From(utf8) }) + 1,
        });
    }

    /// <summary>Forgets a job's name, and a batch with its last job.</summary>
    public void Remove(int jobSlot, UInt128 job)
    {
        int slot = Records.Find(job);
        if (slot < 0)
        {
            return;
        }

        (UInt128 key, ulong sequence, int longName) = (Records[slot].Batch, Records[slot].Sequence, Records[slot].LongNameSlot);
        Records.Remove(slot);
        if (longName != 0)
        {
            LongNames.Remove(longName - 1);
        }

        if (FindBatch(key) is { } batch)
        {
            batch.Jobs.Remove(sequence, jobSlot);
            if (batch.Jobs.Count == 0)
            {
                _batches.Remove(key);
                Batches.Remove(Batches.Find(key));
            }
        }
    }

    /// <summary>Counts a job in its batch: 1 adds it, and -1 takes it out.</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        if (Records.Find(job.Id) is >= 0 and int slot && FindBatch(Records[slot].Batch) is { } batch)
        {
            batch.UpdateCounts(job, Records[slot].Sequence, delta);
        }
    }

    /// <summary>Lets searches for free results in its batch pass over a completed job, or find it again.</summary>
    public void MarkLeased(UInt128 job, bool isLeased)
    {
        if (Records.Find(job) is >= 0 and int slot && FindBatch(Records[slot].Batch) is { } batch)
        {
            batch.Jobs.SetState(Records[slot].Sequence, isLeased ? SequenceQueue.Hidden : JobState.Completed);
        }
    }

    /// <summary>Adds a batch without jobs. One from a snapshot already has its places.</summary>
    public Batch AddBatch(UInt128 key, string name, ulong first = 0, ulong next = 0)
    {
        byte[] utf8 = Encoding.UTF8.GetBytes(name);
        Batches.Add(new BatchRecord { Key = key, Name = ShortText.From(utf8), NameOverflow = TextOverflow.From(utf8), NextSequence = next });
        var batch = new Batch();
        batch.Jobs.BeginRestore(first, next);
        _batches.Add(key, batch);
        return batch;
    }

    /// <summary>Restores a label from a snapshot, with its name. Returns false if its place in the batch is invalid.</summary>
    public bool Restore(Label label, ReadOnlySpan<byte> utf8, int jobSlot, in JobRecord job)
    {
        int longName = utf8.Length <= ShortText.InlineBytes ? 0
            : LongNames.Restore(new LongName { Job = label.Job, Overflow = TextOverflow.From(utf8) }) + 1;
        Records.Restore(label with { Name = ShortText.From(utf8), LongNameSlot = longName });
        if (FindBatch(label.Batch) is { } batch && batch.Jobs.Restore(label.Sequence, jobSlot))
        {
            batch.UpdateCounts(job, label.Sequence, 1);
            return true;
        }

        return label.Batch == UInt128.Zero;
    }

    private Batch ReserveInBatch(UInt128 key, string name)
    {
        Batch batch = FindBatch(key) ?? AddBatch(key, name);
        int slot = Batches.Find(key);
        Batches.Replace(slot, Batches[slot] with { NextSequence = batch.Jobs.Next + 1 });
        return batch;
    }
}
