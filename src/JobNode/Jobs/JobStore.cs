using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// The job records, with their idempotency keys and proofs. A job changes only through this class, which keeps its queue, its
/// label and its client in step.
/// </summary>
internal sealed class JobStore(
    Table<JobRecord> records, JobQueues queues, Clients clients, Labels labels, SecretBatches secrets)
{
    private readonly int[] _jobsByFunction = new int[Enum.GetValues<HashKind>().Length];

    public Table<JobRecord> Records => records;

    public Table<KeyRecord> Keys { get; } = new();

    public Proofs Proofs { get; } = new();

    public Tombstones Tombstones { get; } = new();

    public EnqueueTimeIndex ByEnqueueTime { get; } = new(records);

    public int Count => records.Count;

    /// <summary>The sum of <see cref="JobRecord.Weight"/> over all jobs.</summary>
    public long Weight { get; private set; }

    /// <summary>The functions of the jobs, which a node must support to hold this state.</summary>
    public IEnumerable<HashKind> Functions => Enum.GetValues<HashKind>().Where(function => _jobsByFunction[(int)function] > 0);

    public UInt128 Checksum => records.Checksum + Keys.Checksum + Proofs.Points.Checksum + Tombstones.Records.Checksum;

    public ref readonly JobRecord this[int slot] => ref records[slot];

    public UInt128 RecomputeChecksum() => records.RecomputeChecksum() + Keys.RecomputeChecksum()
        + Proofs.Points.RecomputeChecksum() + Tombstones.Records.RecomputeChecksum();

    /// <summary>Returns null if the job never existed or has been evicted.</summary>
    public JobRecord? Find(JobId id) => records.TryFind(id.Value, out int slot) ? records[slot] : null;

    public JobRecord? FindByKey(UInt128 key) => Keys.TryFind(key, out int slot) ? Find(new JobId(Keys[slot].Job)) : null;

    /// <summary>Returns false if the job does not exist, or if the request is confined to another client.</summary>
    public bool TryFindSlot(UInt128 id, Command request, out int slot)
    {
        if (!records.TryFind(id, out slot))
        {
            return false;
        }

        return !request.IsConfined || !clients.IsForeign(records[slot], request.Caller);
    }

    /// <summary>Returns the name of the client that enqueued a batch's last job, or null if unknown.</summary>
    public string? LastClientOf(Batch batch) =>
        batch.Jobs.TryPrevious(ulong.MaxValue, out _, out int slot) ? clients.NameOf(records[slot].ClientNumber) : null;

    /// <summary>Groups by batch the iterations that running jobs have computed since their last checkpoint.</summary>
    public ILookup<UInt128, (int ClientNumber, double Iterations)> GroupByBatch(
        IEnumerable<(JobId Id, double Iterations)> running) =>
        running.Where(job => Find(job.Id) is { State: JobState.Pending } && !labels.IsSuperseded(job.Id.Value))
            .ToLookup(job => labels.BatchOf(job.Id.Value), job => ((int)Find(job.Id)!.Value.ClientNumber, job.Iterations));

    /// <summary>Adds a new job, which is pending or already completed.</summary>
    /// <param name="job">The job.</param>
    /// <param name="key">Its idempotency key, which may be zero.</param>
    /// <param name="label">Its name, batch and run.</param>
    /// <param name="proof">The points up to its progress, if it continues another job.</param>
    public void Add(JobRecord job, KeyRecord key, NewLabel label, List<ProofPoint>? proof = null)
    {
        int keySlot = 0;
        if (key.Key != UInt128.Zero)
        {
            keySlot = Keys.Add(key) + 1;
        }

        job = job with { KeySlot = keySlot, Sequence = queues.QueueOf(job).Next };
        int slot = records.Add(job);
        Index(slot, job);
        if (proof is not null)
        {
            Proofs.Inherit(job.Id, proof);
        }
        else if (job.HasProof)
        {
            Proofs.Add(job, previous: 0);
        }

        labels.Add(slot, job, label);
        queues.Append(slot, job);
        IndexIfSecret(slot);
    }

    /// <summary>Stores a job with a new state and moves it to that state's queue.</summary>
    public void Transition(int slot, JobRecord job)
    {
        JobRecord before = records[slot];
        Invariant.That(
            (before.State, job.State) is (JobState.Pending, JobState.Completed)
                or (JobState.Pending, JobState.Cancelled)
                or (JobState.Completed, JobState.Pulled),
            "the state transition is valid");
        if (job.HasProof && job.Done > before.Done)
        {
            Proofs.Add(job, before.Done);
        }

        Move(slot, job with { PauseLevel = PauseLevel.None });
        IndexIfSecret(slot);
    }

    public void SetProgress(int slot, Digest512 digest, ulong done)
    {
        JobRecord job = records[slot];
        Invariant.That(job.State == JobState.Pending, "only a pending job makes progress");
        Invariant.That(done >= 1 && done < job.Iterations, "a checkpoint is before the end");
        Update(slot, job with { Digest = digest, Done = done });
        if (job.HasProof)
        {
            Proofs.Add(records[slot], job.Done);
        }
    }

    /// <summary>Pauses or resumes a pending job without changing its queue position.</summary>
    public void SetPauseLevel(int slot, PauseLevel level) => Update(slot, records[slot] with { PauseLevel = level });

    /// <summary>Moves a pending job to the back of the queue for its new priority.</summary>
    public void SetPriority(int slot, int priority, bool isGlobal) =>
        Move(slot, records[slot] with { Priority = priority, IsGlobalPriority = isGlobal });

    /// <summary>Removes a finished job with its idempotency key, label and proof, and a client with its last job.</summary>
    public void Evict(int slot, bool isReplaced = false)
    {
        JobRecord job = records[slot];
        Invariant.That(job.State != JobState.Pending, "a pending job is never evicted");
        queues.Remove(slot, job);
        AddToTotals(job, -1);
        if (job.HasProof)
        {
            Proofs.Remove(job);
        }

        if (job.KeySlot != 0)
        {
            Keys.Remove(job.KeySlot - 1);
        }

        UInt128 secretBatch = job.IsSecret ? labels.BatchOf(job.Id) : UInt128.Zero;
        labels.Remove(slot, job, isReplaced);
        if (job.IsSecret)
        {
            secrets.Update(secretBatch);
        }

        ByEnqueueTime.Remove(slot);
        records.Remove(slot);
        if (clients.RemoveJob(job.ClientNumber))
        {
            queues.Pending.RemoveClient(job.ClientNumber);
        }
    }

    /// <summary>Evicts a job that was cancelled at this time, and leaves a tombstone if it has an idempotency key.</summary>
    public void Bury(int slot, long cancelledMs)
    {
        JobRecord job = records[slot];
        if (job.KeySlot != 0)
        {
            Tombstones.Add(Keys[job.KeySlot - 1], cancelledMs, clients.NameOf(job.ClientNumber));
        }

        Evict(slot);
    }

    /// <summary>Clamps the times of all jobs.</summary>
    public void RewindClock(long timeMs)
    {
        Tombstones.RewindClock(timeMs);
        for (int slot = 0; slot < records.SlotCount; slot++)
        {
            JobRecord job = records[slot];
            if (job.EnqueuedMs > timeMs)
            {
                ByEnqueueTime.Remove(slot);
                records.Replace(slot, job with { EnqueuedMs = timeMs, FinishedMs = Math.Min(job.FinishedMs, timeMs) });
                ByEnqueueTime.Add(slot);
            }
            else if (job.FinishedMs > timeMs)
            {
                records.Replace(slot, job with { FinishedMs = timeMs });
            }
        }
    }

    /// <summary>Restores a job from a snapshot. Returns false if its sequence number is invalid.</summary>
    public bool Restore(JobRecord job, UInt128 key, UInt128 fingerprint)
    {
        if (key != UInt128.Zero)
        {
            int keySlot = Keys.Restore(new KeyRecord(key, fingerprint, job.Id)) + 1;
            job = job with { KeySlot = keySlot };
        }

        int slot = records.Restore(job);
        Index(slot, job);
        return queues.Restore(slot, job);
    }

    /// <summary>Builds the indexes once all jobs have been restored.</summary>
    public void IndexRestored()
    {
        records.BuildIndex();
        Keys.BuildIndex();
    }

    /// <summary>Records the batch of a secret job, and hides its result from pulls. The job must have its label.</summary>
    public void IndexIfSecret(int slot)
    {
        ref readonly JobRecord job = ref records[slot];
        if (!job.IsSecret)
        {
            return;
        }

        secrets.Update(labels.BatchOf(job.Id));
        if (job.State == JobState.Completed)
        {
            queues.MarkHidden(slot, isHidden: true);
        }
    }

    public void CheckCounts() => Invariant.That(
        Count == queues.Pending.Count + queues.Completed.Count + queues.Pulled.Count + queues.Cancelled.Count
            && Keys.Count <= Count,
        "every job is in exactly one queue");

    private void Index(int slot, in JobRecord job)
    {
        ByEnqueueTime.Add(slot);
        clients[job.ClientNumber].Jobs++;
        AddToTotals(job, 1);
    }

    private void AddToTotals(in JobRecord job, int delta)
    {
        Weight += delta * job.Weight;
        _jobsByFunction[(int)job.Function] += delta;
    }

    /// <summary>Stores a job at the back of its queue, which may be another one.</summary>
    private void Move(int slot, in JobRecord job)
    {
        queues.Remove(slot, records[slot]);
        ulong sequence = queues.Append(slot, job);
        records.Replace(slot, job with { Sequence = sequence });
    }

    /// <summary>Stores a pending job that keeps its position.</summary>
    private void Update(int slot, in JobRecord job)
    {
        queues.Update(records[slot], job);
        records.Replace(slot, job);
    }
}
