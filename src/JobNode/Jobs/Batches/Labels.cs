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

    public Runs Runs => field ??= new Runs(this);

    /// <summary>The batches that have jobs, by client number.</summary>
    public BatchIndex<int> BatchIndex { get; } = new();

    /// <summary>The number of <see cref="Batch.Parts"/> in all batches.</summary>
    public int PartCount { get; private set; }

    public UInt128 Checksum => Records.Checksum + LongNames.Checksum + Batches.Checksum + Runs.Records.Checksum;

    public long Bytes =>
        Records.Bytes + LongNames.Bytes + Runs.Records.Bytes + (PartCount * Table<JobRecord>.ItemBytes * Limits.BatchWeight);

    public long FreeBytes => Records.FreeBytes + LongNames.FreeBytes;

    public UInt128 RecomputeChecksum() =>
        Records.RecomputeChecksum() + LongNames.RecomputeChecksum() + Batches.RecomputeChecksum()
        + Runs.Records.RecomputeChecksum();

    public IReadOnlyDictionary<UInt128, Batch> BatchesByKey => _batches;

    /// <summary>Returns null if the batch has no jobs.</summary>
    public Batch? FindBatch(UInt128 key) => _batches.GetValueOrDefault(key);

    /// <summary>Returns the number of batches in which a client has jobs.</summary>
    public int CountParts(int client) => _partsByClient.GetValueOrDefault(client);

    /// <summary>Returns the key of a job's batch, or zero if it has none.</summary>
    public UInt128 BatchOf(UInt128 job) => Records.Find(job) is >= 0 and int slot ? Records[slot].Batch : UInt128.Zero;

    /// <summary>Returns the slot of a job's run, or -1.</summary>
    public int RunOf(UInt128 job) => Records.Find(job) is >= 0 and int slot ? Records[slot].RunSlot - 1 : -1;

    public bool IsSuperseded(UInt128 job) => Runs.Records.Count > 0 && RunOf(job) is >= 0 and int run && Runs[run].IsSuperseded;

    public string NameOf(UInt128 job) => Records.Find(job) is >= 0 and int slot ? NameOf(Records[slot]) : "";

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

    /// <summary>Returns what a batch lists, or a client's part if one is named. Empty if it has no such jobs.</summary>
    public IEnumerable<Listing> ListingsOf(UInt128 key, string? client) => FindBatch(key) is not { } batch ? []
        : client is null ? [new Listing(batch.Totals, Runs.TotalsOf(key, client))]
        : clients.NumbersOf(client).Select(batch.Parts.GetValueOrDefault).OfType<BatchTotals>()
            .Select(part => new Listing(part, Runs.TotalsOf(key, client)));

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
    public void Add(int jobSlot, in JobRecord job, NewLabel label)
    {
        (string name, UInt128 batchKey, string batch, ulong source, int run) = label;
        if (name.Length == 0 && batchKey == UInt128.Zero)
        {
            return;
        }

        Batch? members = batchKey == UInt128.Zero ? null : ReserveInBatch(batchKey, batch);
        if (members?.Parts.ContainsKey(job.Client) == false)
        {
            AddPart(job.Client, batchKey);
        }

        if (members?.AddSource(job.Client, source) == true)
        {
            Save(batchKey, members, job.Client);
        }

        ulong sequence = members?.Jobs.Append(jobSlot) ?? 0;
        Records.Add(WithName(new Label { Job = job.Id, Batch = batchKey, Sequence = sequence, RunSlot = run + 1 }, name));
    }

    /// <summary>Moves a job of a batch to the end of its list, under a new name.</summary>
    /// <param name="job">The job.</param>
    /// <param name="name">Its name.</param>
    /// <param name="run">The slot of its new run, or -1 for none.</param>
    public void Relist(in JobRecord job, string name, int run)
    {
        int slot = Records.Find(job.Id);
        Label old = Records[slot];
        ulong sequence = ReserveInBatch(old.Batch, "").Jobs.MoveToBack(old.Sequence);
        Records.Replace(slot, WithName(old with { Sequence = sequence, RunSlot = run + 1 }, name));
        if (run >= 0)
        {
            Runs.UpdateCounts(run, job, 1);
        }

        if (old.RunSlot != 0)
        {
            Runs.UpdateCounts(old.RunSlot - 1, job, -1);
            Runs.Tidy(Runs[old.RunSlot - 1].Key);
        }
    }

    /// <summary>Removes a job's label, and its batch if this was the last job in it.</summary>
    public void Remove(int jobSlot, in JobRecord job, bool isReplaced)
    {
        int slot = Records.Find(job.Id);
        if (slot < 0)
        {
            return;
        }

        Label label = Records[slot];
        (UInt128 key, int run) = (label.Batch, label.RunSlot - 1);
        Records.Remove(slot);
        RemoveLongName(label);
        if (FindBatch(key) is not { } batch)
        {
            return;
        }

        batch.Evict(job, label.Sequence, jobSlot, isCounted: !isReplaced && run < 0);
        Save(key, batch, job.Client);
        Save(key, batch, client: null);
        if (batch.Jobs.Count == 0)
        {
            _batches.Remove(key);
            Batches.Remove(Batches.Find(key));
        }

        if (run >= 0 && !isReplaced)
        {
            Runs.OnEvicted(run, job);
        }

        Runs.Tidy(run < 0 ? 0 : Runs[run].Key);
        if (!batch.Parts.ContainsKey(job.Client))
        {
            CountPart(job.Client, -1);
            BatchIndex.Remove(job.Client, key, isLast: batch.Jobs.Count == 0);
            Runs.Tidy(key, clients[job.Client].Name);
        }
    }

    /// <summary>Adds evicted jobs to the totals of a batch and of a client's part, as far as those still exist.</summary>
    public void AddEvicted(UInt128 key, string client, Evictions jobs)
    {
        if (FindBatch(key) is not { } batch)
        {
            return;
        }

        batch.Totals.Evicted += jobs;
        Save(key, batch, client: null);
        if (clients.Find(client) is { } owner && batch.Parts.TryGetValue(owner.Number, out BatchTotals? part))
        {
            part.Evicted += jobs;
            Save(key, batch, owner.Number);
        }
    }

    /// <summary>Adds a job to its batch's counts (delta = 1) or subtracts it (delta = -1).</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        if (Records.Find(job.Id) is >= 0 and int slot && FindBatch(Records[slot].Batch) is { } batch)
        {
            UpdateCounts(batch, Records[slot], job, delta);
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
            UpdateCounts(batch, label, job, 1);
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

    private void UpdateCounts(Batch batch, in Label label, in JobRecord job, int delta)
    {
        batch.UpdateCounts(job, label.Sequence, delta);
        if (label.RunSlot != 0)
        {
            Runs.UpdateCounts(label.RunSlot - 1, job, delta);
        }
    }

    private Label WithName(in Label label, string name)
    {
        RemoveLongName(label);
        Span<byte> utf8 = stackalloc byte[Limits.MaxNameBytes];
        Invariant.That(Encoding.UTF8.TryGetBytes(name, utf8, out int length), "a name is not too long");
        return label with
        {
            Name = ShortText.From(utf8[..length]),
            LongNameSlot = length <= ShortText.InlineBytes ? 0
                : LongNames.Add(new LongName { Job = label.Job, Overflow = TextOverflow.From(utf8[..length]) }) + 1,
        };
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

/// <summary>What a new job is labeled with.</summary>
/// <param name="Name">Empty for none.</param>
/// <param name="BatchKey">Zero for none.</param>
/// <param name="Batch">The batch's name.</param>
/// <param name="Source">The source key of a file, or zero.</param>
/// <param name="Run">The slot of its run, or -1.</param>
internal readonly record struct NewLabel(string Name, UInt128 BatchKey, string Batch, ulong Source, int Run);

/// <summary>The name of a job and of its batch. Either may be empty.</summary>
internal readonly record struct JobLabel(string Name, string Batch);
