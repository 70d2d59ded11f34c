using System.Text;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Text;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>Job names and batch membership.</summary>
internal sealed class Labels(Clients clients)
{
    private readonly Dictionary<UInt128, Batch> _batches = [];
    private readonly Dictionary<int, int> _partsByClient = [];

    public Table<Label> Records { get; } = new();

    /// <summary>Overflow storage for the rare names that do not fit inline in a label.</summary>
    public Table<LongName> LongNames { get; } = new();

    public Table<BatchRecord> Batches { get; } = new();

    public Table<SavedTotals> Saved { get; } = new();

    /// <summary>The batches that have jobs, by client number.</summary>
    public BatchIndex<int> BatchIndex { get; } = new();

    /// <summary>The number of <see cref="Batch.Parts"/> in all batches.</summary>
    public int PartCount { get; private set; }

    public UInt128 Digest => Records.Digest + LongNames.Digest + Batches.Digest;

    public long FreeBytes => Records.FreeBytes + LongNames.FreeBytes;

    public UInt128 RecomputeDigest() => Records.RecomputeDigest() + LongNames.RecomputeDigest() + Batches.RecomputeDigest();

    public IReadOnlyDictionary<UInt128, Batch> BatchesByKey => _batches;

    /// <summary>Returns null if the batch has no jobs.</summary>
    public Batch? FindBatch(UInt128 key) => _batches.GetValueOrDefault(key);

    /// <summary>Returns the number of batches in which a client has jobs.</summary>
    public int CountParts(int client) => _partsByClient.GetValueOrDefault(client);

    /// <summary>Returns the key of a job's batch, or zero if it has none.</summary>
    public UInt128 BatchOf(UInt128 job) => Records.Find(job) is >= 0 and int slot ? Records[slot].Batch : UInt128.Zero;

    public JobLabel Of(UInt128 job) => Records.Find(job) is >= 0 and int slot
        ? new JobLabel(NameOf(Records[slot]), BatchNameOf(Records[slot].Batch))
        : new JobLabel("", "");

    public string BatchNameOf(UInt128 key) =>
        Batches.Find(key) is >= 0 and int slot ? Batches[slot].Name.ToString(Batches[slot].NameOverflow) : "";

    /// <summary>Whether a client has a job in any state, either in a batch or, if its key is zero, at all.</summary>
    public bool HasJobsOf(string client, UInt128 batch)
    {
        foreach (int number in clients.NumbersOf(client))
        {
            if (batch == UInt128.Zero || FindBatch(batch)?.Parts.ContainsKey(number) == true)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Returns the totals of a batch, or of a client's part if one is named. Empty if it has no such jobs.</summary>
    public IEnumerable<BatchTotals> TotalsOf(UInt128 key, string? client) => FindBatch(key) is not { } batch ? []
        : client is null ? [batch.Totals]
        : clients.NumbersOf(client).Select(batch.Parts.GetValueOrDefault).OfType<BatchTotals>();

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
    public void Add(int jobSlot, in JobRecord job, string name, UInt128 batchKey, string batch, ulong source)
    {
        if (name.Length == 0 && batchKey == UInt128.Zero)
        {
            return;
        }

        byte[] utf8 = Encoding.UTF8.GetBytes(name);
        Batch? members = batchKey == UInt128.Zero ? null : ReserveInBatch(batchKey, batch);
        if (members?.Parts.ContainsKey(job.Client) == false)
        {
            AddPart(job.Client, batchKey);
        }

        if (members?.AddSource(job.Client, source) == true)
        {
            Save(batchKey, members, job.Client);
        }

        Records.Add(new Label
        {
            Job = job.Id,
            Name = ShortText.From(utf8),
            Batch = batchKey,
            Sequence = members?.Jobs.Append(jobSlot) ?? 0,
            LongNameSlot = utf8.Length <= ShortText.InlineBytes ? 0
                : LongNames.Add(new LongName { Job = job.Id, Overflow = TextOverflow.From(utf8) }) + 1,
        });
    }

    /// <summary>Removes a job's label, and its batch if this was the last job in it.</summary>
    public void Remove(int jobSlot, in JobRecord job, bool isReplaced)
    {
        int slot = Records.Find(job.Id);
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
            batch.Evict(job, sequence, jobSlot, isReplaced);
            Save(key, batch, job.Client);
            Save(key, batch, client: null);
            if (!batch.Parts.ContainsKey(job.Client))
            {
                CountPart(job.Client, -1);
                BatchIndex.Remove(job.Client, key, isLast: batch.Jobs.Count == 0);
            }

            if (batch.Jobs.Count == 0)
            {
                _batches.Remove(key);
                Batches.Remove(Batches.Find(key));
            }
        }
    }

    /// <summary>Adds a job to its batch's counts (delta = 1) or subtracts it (delta = -1).</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        if (Records.Find(job.Id) is >= 0 and int slot && FindBatch(Records[slot].Batch) is { } batch)
        {
            batch.UpdateCounts(job, Records[slot].Sequence, delta);
        }
    }

    /// <inheritdoc cref="Batch.Resend"/>
    public void Resend(UInt128 key, int client, ulong source)
    {
        if (FindBatch(key) is { } batch)
        {
            batch.Resend(client, source);
            Save(key, batch, client);
            Save(key, batch, client: null);
        }
    }

    /// <summary>Clamps the times of all batches.</summary>
    public void RewindClock(long timeMs)
    {
        foreach ((UInt128 key, Batch batch) in _batches.Where(batch => batch.Value.Totals.HasTimeAfter(timeMs)))
        {
            Rewind(key, batch, client: null, batch.Totals);
            foreach ((int client, BatchTotals part) in batch.Parts)
            {
                Rewind(key, batch, client, part);
            }
        }

        void Rewind(UInt128 key, Batch batch, int? client, BatchTotals totals)
        {
            totals.RewindClock(timeMs);
            if (Saved.Find(SavedTotals.KeyOf(key, client)) >= 0)
            {
                Save(key, batch, client);
            }
        }
    }

    /// <summary>Hides a leased result from pulls on its batch, or makes it visible again.</summary>
    public void MarkLeased(UInt128 job, bool isLeased)
    {
        if (Records.Find(job) is >= 0 and int slot && FindBatch(Records[slot].Batch) is { } batch)
        {
            batch.Jobs.SetState(Records[slot].Sequence, isLeased ? SequenceQueue.Hidden : JobState.Completed);
        }
    }

    /// <summary>Restores a batch from a snapshot, before its labels.</summary>
    public void Restore(SnapshotBatch snapshot)
    {
        UInt128 key = snapshot.Key.ToUInt128();
        Batch batch = AddBatch(key, snapshot.Name, snapshot.First, snapshot.Next);
        batch.Restore(snapshot);
        foreach ((int client, BatchTotals part) in batch.Parts)
        {
            Saved.Add(new SavedTotals(key, client, part));
        }

        if (snapshot.First + (ulong)snapshot.Evicted.Count + (ulong)snapshot.Times.Count > 0)
        {
            Saved.Add(new SavedTotals(key, client: null, batch.Totals) { First = snapshot.First });
        }
    }

    /// <summary>Restores a label from a snapshot. Returns false if its batch or sequence number is invalid.</summary>
    public bool Restore(Label label, ReadOnlySpan<byte> utf8, int jobSlot, in JobRecord job)
    {
        int longName = utf8.Length <= ShortText.InlineBytes ? 0
            : LongNames.Restore(new LongName { Job = label.Job, Overflow = TextOverflow.From(utf8) }) + 1;
        Records.Restore(label with { Name = ShortText.From(utf8), LongNameSlot = longName });
        if (FindBatch(label.Batch) is { } batch && batch.Jobs.Restore(label.Sequence, jobSlot))
        {
            batch.UpdateCounts(job, label.Sequence, 1);
            if (batch.Parts[job.Client].Retained == 1)
            {
                AddPart(job.Client, label.Batch);
            }

            return true;
        }

        return label.Batch == UInt128.Zero;
    }

    /// <summary>Adds an empty batch. When restoring a snapshot, [first, next) is its range of sequence numbers.</summary>
    private Batch AddBatch(UInt128 key, string name, ulong first = 0, ulong next = 0)
    {
        byte[] utf8 = Encoding.UTF8.GetBytes(name);
        Batches.Add(new BatchRecord
        {
            Key = key,
            Name = ShortText.From(utf8),
            NameOverflow = TextOverflow.From(utf8),
            NextSequence = next,
        });
        var batch = new Batch();
        batch.Jobs.BeginRestore(first, next);
        _batches.Add(key, batch);
        return batch;
    }

    private string NameOf(in Label label) =>
        label.Name.ToString(label.LongNameSlot == 0 ? default : LongNames[label.LongNameSlot - 1].Overflow);

    private void AddPart(int client, UInt128 batch)
    {
        CountPart(client, 1);
        BatchIndex.Add(client, batch);
    }

    private void CountPart(int client, int delta)
    {
        PartCount += delta;
        _partsByClient[client] = CountParts(client) + delta;
    }

    /// <summary>Updates the saved copy of a part's totals, or of the whole batch's if the client is null.</summary>
    private void Save(UInt128 key, Batch batch, int? client)
    {
        BatchTotals? totals = client is { } number ? batch.Parts.GetValueOrDefault(number)
            : batch.Jobs.Count > 0 ? batch.Totals
            : null;
        int slot = Saved.Find(SavedTotals.KeyOf(key, client));
        if (totals is not null)
        {
            var saved = new SavedTotals(key, client, totals) { First = client is null ? batch.Jobs.First : 0 };
            if (slot < 0)
            {
                Saved.Add(saved);
            }
            else
            {
                Saved.Replace(slot, saved);
            }
        }
        else if (slot >= 0)
        {
            Saved.Remove(slot);
        }
    }

    private Batch ReserveInBatch(UInt128 key, string name)
    {
        Batch batch = FindBatch(key) ?? AddBatch(key, name);
        int slot = Batches.Find(key);
        Batches.Replace(slot, Batches[slot] with { NextSequence = batch.Jobs.Next + 1 });
        return batch;
    }
}

/// <summary>The name of a job and of its batch. Either may be empty.</summary>
internal readonly record struct JobLabel(string Name, string Batch);
