using System.Text;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Text;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>Each job's name, batch and run. It passes every change of a job on to that batch and that run.</summary>
internal sealed class Labels(Clients clients, BatchStore batches, Runs runs)
{
    public Table<Label> Records { get; } = new();

    /// <summary>Overflow storage for the rare names that do not fit inline in a label.</summary>
    public Table<LongName> LongNames { get; } = new();

    public UInt128 Checksum => Records.Checksum + LongNames.Checksum;

    public UInt128 RecomputeChecksum() => Records.RecomputeChecksum() + LongNames.RecomputeChecksum();

    /// <summary>Returns the key of a job's batch, or zero if it has none.</summary>
    public UInt128 BatchOf(UInt128 job) => Records.TryFind(job, out int slot) ? Records[slot].Batch : UInt128.Zero;

    public RunSlot RunOf(UInt128 job) => Records.TryFind(job, out int slot) ? Records[slot].Run : RunSlot.None;

    public bool IsSuperseded(UInt128 job) => runs.Count > 0 && runs.IsSuperseded(RunOf(job));

    public string NameOf(UInt128 job) => Records.TryFind(job, out int slot) ? NameOf(Records[slot]) : "";

    public JobLabel Of(UInt128 job) => Records.TryFind(job, out int slot)
        ? new JobLabel(NameOf(Records[slot]), batches.NameOf(Records[slot].Batch))
        : new JobLabel("", "");

    /// <summary>Decodes the name of the label in a slot into a buffer of <see cref="Limits.MaxNameBytes"/> characters.</summary>
    public Span<char> ReadName(int slot, Span<char> buffer)
    {
        ref readonly Label label = ref Records[slot];
        if (!label.Name.HasOverflow)
        {
            return label.Name.ReadInline(buffer);
        }

        string name = NameOf(label);
        name.CopyTo(buffer);
        return buffer[..name.Length];
    }

    /// <summary>Labels a new job and appends it to its batch. Does nothing if the job has neither a name nor a batch.</summary>
    public void Add(int jobSlot, in JobRecord job, in NewLabel label)
    {
        bool hasBatch = label.BatchKey != UInt128.Zero;
        if (label.Name.Length == 0 && !hasBatch)
        {
            return;
        }

        ulong sequence = 0;
        if (hasBatch)
        {
            sequence = batches.Append(jobSlot, job.ClientNumber, label);
        }

        var record = new Label { Job = job.Id, Batch = label.BatchKey, Sequence = sequence, Run = label.Run };
        Records.Add(WithName(record, label.Name));
    }

    /// <summary>Moves a job of a batch to the end of its list, under a new name, and into another run or none.</summary>
    public void Relist(in JobRecord job, string name, RunSlot run)
    {
        int slot = Records.Find(job.Id);
        Label old = Records[slot];
        ulong sequence = batches.MoveToBack(old);
        Records.Replace(slot, WithName(old with { Sequence = sequence, Run = run }, name));
        runs.Move(job, from: old.Run, to: run);
    }

    /// <summary>Tells a job's batch that the job's client has sent it again.</summary>
    public void OnSentAgain(in JobRecord job) => batches.OnSentAgain(job.ClientNumber, Records[Records.Find(job.Id)]);

    /// <summary>Removes the label of a job that has been subtracted from the counts.</summary>
    /// <param name="jobSlot">The job's slot.</param>
    /// <param name="job">The job.</param>
    /// <param name="isReplaced">Whether a new job takes its place, so that it is not missing from its batch.</param>
    public void Remove(int jobSlot, in JobRecord job, bool isReplaced)
    {
        if (!Records.TryFind(job.Id, out int slot))
        {
            return;
        }

        Label label = Records[slot];
        Records.Remove(slot);
        RemoveLongName(label);
        if (label.Batch == UInt128.Zero)
        {
            return;
        }

        Evictions counted = default;
        if (!isReplaced)
        {
            counted = label.Run.Exists
                ? batches.ByKey[label.Batch].OnExpiring(job, label.Sequence, runs[label.Run])
                : Evictions.Of(job);
        }

        bool wasLastOfClient = batches.Remove(jobSlot, job, label, label.Run.Exists ? default : counted);
        if (label.Run.Exists)
        {
            runs.OnEvicted(label.Run, counted);
        }

        if (wasLastOfClient)
        {
            runs.RemoveIfUnused(label.Batch, clients[job.ClientNumber].Name);
        }
    }

    /// <summary>Adds a job to the counts of its batch and its run (delta = 1) or subtracts it (delta = -1).</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        if (!Records.TryFind(job.Id, out int slot))
        {
            return;
        }

        ref readonly Label label = ref Records[slot];
        batches.Find(label.Batch)?.UpdateCounts(job, label.Sequence, delta);
        if (label.Run.Exists)
        {
            runs.UpdateCounts(label.Run, job, delta);
        }
    }

    /// <summary>Hides a leased or secret result from pulls on its batch, or makes it visible again.</summary>
    public void MarkHidden(UInt128 job, bool isHidden)
    {
        if (Records.TryFind(job, out int slot) && batches.Find(Records[slot].Batch) is { } batch)
        {
            batch.Jobs.SetState(Records[slot].Sequence, isHidden ? SequenceQueue.Hidden : JobState.Completed);
        }
    }

    /// <summary>Restores a label from a snapshot. Returns false if its batch or sequence number is invalid.</summary>
    public bool Restore(Label label, ReadOnlySpan<byte> utf8, int jobSlot, in JobRecord job)
    {
        if (utf8.Length > ShortText.InlineBytes)
        {
            int longName = LongNames.Restore(new LongName { Job = label.Job, Overflow = TextOverflow.From(utf8) });
            label = label with { LongNameSlot = longName + 1 };
        }

        Records.Restore(label with { Name = ShortText.From(utf8) });
        if (!batches.Restore(jobSlot, job, label))
        {
            return label.Batch == UInt128.Zero;
        }

        if (label.Run.Exists)
        {
            runs.UpdateCounts(label.Run, job, 1);
        }

        return true;
    }

    private Label WithName(in Label label, string name)
    {
        RemoveLongName(label);
        Span<byte> utf8 = stackalloc byte[Limits.MaxNameBytes];
        bool fits = Encoding.UTF8.TryGetBytes(name, utf8, out int length);
        Invariant.That(fits, "a name is not too long");
        int longNameSlot = 0;
        if (length > ShortText.InlineBytes)
        {
            longNameSlot = LongNames.Add(new LongName { Job = label.Job, Overflow = TextOverflow.From(utf8[..length]) }) + 1;
        }

        return label with { Name = ShortText.From(utf8[..length]), LongNameSlot = longNameSlot };
    }

    private void RemoveLongName(in Label label)
    {
        if (label.LongNameSlot != 0)
        {
            LongNames.Remove(label.LongNameSlot - 1);
        }
    }

    private string NameOf(in Label label) =>
        label.Name.ToString(label.LongNameSlot == 0 ? default : LongNames[label.LongNameSlot - 1].Overflow);
}

/// <summary>What a new job is labeled with.</summary>
/// <param name="Name">The job's name, or empty for none.</param>
/// <param name="BatchKey">The batch's key, or zero for none.</param>
/// <param name="Batch">The batch's name.</param>
/// <param name="Source">The source key of a file, or zero.</param>
/// <param name="Run">The run that it joins, if any.</param>
internal readonly record struct NewLabel(string Name, UInt128 BatchKey, string Batch, ulong Source, RunSlot Run);

/// <summary>The name of a job and of its batch. Either may be empty.</summary>
internal readonly record struct JobLabel(string Name, string Batch);
