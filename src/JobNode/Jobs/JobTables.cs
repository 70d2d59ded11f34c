using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// The replicated state: tables, queues and counters. Jobs are mutated only through its methods, which keep these consistent with
/// each other and with the digest.
/// </summary>
internal sealed class JobTables
{
    /// <summary>The number of job queues: one per client and priority, plus completed, pulled and cancelled.</summary>
    public const int JobQueueCount = PendingQueue.QueueCount + 3;

    /// <summary>The job queues, plus the two pull queues and the queue of leased results.</summary>
    public const int TotalQueueCount = JobQueueCount + 3;

    private const int SharedQueueCount = TotalQueueCount - PendingQueue.QueueCount;

    /// <summary>In snapshots, digests and cursors, the shared queues follow the queues of the first 1,024 clients.</summary>
    private const int FirstSharedNumber = ClientBuckets.Count * PendingQueue.QueuesPerClient;

    private int _jobsOfOtherFunctions;

    public JobTables() => ByEnqueueTime = new EnqueueTimeIndex(Jobs);

    public Table<JobRecord> Jobs { get; } = new();

    public EnqueueTimeIndex ByEnqueueTime { get; }

    public Table<KeyRecord> Keys { get; } = new();

    public Pulls Pulls { get; } = new();

    public Labels Labels { get; } = new();

    /// <summary>The batches that have jobs, by client number.</summary>
    public BatchIndex<int> BatchIndex { get; } = new();

    public Leases Leases { get; } = new();

    public Proofs Proofs { get; } = new();

    public Pauses Pauses { get; } = new();

    public Clients Clients { get; } = new();

    public Senders Senders { get; } = new();

    public Cancellations Cancellations { get; } = new();

    public PendingQueue Pending { get; } = new();

    /// <summary>Completed jobs that have not been pulled yet, in completion order.</summary>
    public SequenceQueue Completed { get; } = new();

    public SequenceQueue Pulled { get; } = new();

    public SequenceQueue Cancelled { get; } = new();

    /// <summary>Nodes excluded from scheduling, oldest first.</summary>
    public List<Quarantine> Quarantined { get; } = [];

    /// <summary>The latest applied timestamp, in Unix ms. Monotonic except for <see cref="RewindClock"/>.</summary>
    public long LastTimeMs { get; set; }

    /// <summary>
    /// Whether the state originates from a 0.1 backup, whose keys have a different format. Only written back to snapshots; no
    /// decision depends on it.
    /// </summary>
    public bool HasLegacyKeys { get; set; }

    /// <summary>Whether <see cref="UseFairLimits"/> has been applied.</summary>
    public bool HasFairLimits => Pauses.Limit == PauseLimit.Fair;

    /// <summary>The number of times a job was completed again with a conflicting result.</summary>
    public ulong DifferentResults { get; set; }

    /// <summary>The sum of <see cref="JobRecord.Weight"/> over all jobs.</summary>
    public long Weight { get; private set; }

    /// <summary>Whether the state requires a node that supports leases and proofs.</summary>
    public bool UsesLeases => Leases.Active.Next > 0 || Proofs.Points.Count > 0;

    /// <summary>Whether the state requires a node that supports other functions than SHA-512.</summary>
    public bool UsesOtherFunctions => _jobsOfOtherFunctions > 0;

    /// <summary>Whether the state requires a node that supports pausing.</summary>
    public bool UsesPauses => Pauses.All.Count > 0 || Pending.PausedCount > 0;

    /// <summary>
    /// A hash of everything that affects future outcomes. It excludes the log index, so equal states have equal digests even if
    /// they were built from different logs.
    /// </summary>
    public UInt128 Digest =>
        Jobs.Digest + Keys.Digest + Pulls.Records.Digest + Labels.Digest + Leases.Records.Digest + Proofs.Points.Digest
        + Clients.Digest + Senders.Digest + HashScalars() + Pending.UpdateDigest() + HashQueues(UsedSharedQueues);

    public UInt128 RecomputeDigest() =>
        Jobs.RecomputeDigest() + Keys.RecomputeDigest() + Pulls.Records.RecomputeDigest() + Labels.RecomputeDigest()
        + Leases.Records.RecomputeDigest() + Proofs.Points.RecomputeDigest() + Clients.Digest + Senders.Digest
        + HashScalars() + HashQueues(UsedQueues);

    /// <summary>Memory freed by evicted jobs, which is reused before the tables allocate.</summary>
    public long FreeBytes => Jobs.FreeBytes + Keys.FreeBytes + Pulls.Records.FreeBytes + Labels.FreeBytes
        + Leases.Records.FreeBytes + Proofs.Points.FreeBytes;

    /// <summary>The indexes of all queues that are part of the state.</summary>
    public IEnumerable<int> UsedQueues => Pending.Used.Concat(UsedSharedQueues);

    private IEnumerable<int> UsedSharedQueues =>
        Enumerable.Range(PendingQueue.QueueCount, SharedQueueCount).Where(index => QueueAt(index)!.Next > 0);

    /// <summary>A queue's contribution to <see cref="Digest"/>.</summary>
    public static UInt128 HashQueue(int index, SequenceQueue queue) =>
        new StateHash(StateHash.ItemKind.Queue).Add((ulong)NumberOfQueue(index)).Add(queue.Next).Finish();

    /// <summary>Converts a queue's index to the number that is stored.</summary>
    public static int NumberOfQueue(int index) => index < FirstSharedNumber ? index
        : index < PendingQueue.QueueCount ? index + SharedQueueCount
        : index - PendingQueue.QueueCount + FirstSharedNumber;

    /// <summary>The inverse of <see cref="NumberOfQueue"/>.</summary>
    public static int IndexOfQueue(int number) => number < FirstSharedNumber ? number
        : number < FirstSharedNumber + SharedQueueCount ? number - FirstSharedNumber + PendingQueue.QueueCount
        : number - SharedQueueCount;

    /// <summary>Returns the queue at an index, or null for a pending queue that does not exist.</summary>
    public SequenceQueue? QueueAt(int index) => (index - PendingQueue.QueueCount) switch
    {
        < 0 => Pending[index],
        0 => Completed,
        1 => Pulled,
        2 => Cancelled,
        3 => Pulls.NonEmpty,
        4 => Pulls.Empty,
        _ => Leases.Active,
    };

    /// <summary>Adds a new job, which is pending or already completed.</summary>
    public void Add(JobRecord job, UInt128 key, string name = "", string batch = "", UInt128 batchKey = default, ulong source = 0)
    {
        if (key != UInt128.Zero)
        {
            job = job with { KeySlot = Keys.Add(new KeyRecord(key, KeyRecord.FingerprintOf(job), job.Id)) + 1 };
        }

        job = job with { Sequence = QueueOf(job).Next };
        int slot = Jobs.Add(job);
        ByEnqueueTime.Add(slot);
        Clients.AddJob(job.Client);
        Weight += job.Weight;
        if (job.HasProof)
        {
            Proofs.Add(job, previous: 0);
        }

        Labels.Add(slot, job, name, batchKey, batch, source);
        AddToQueue(slot, job);
        if (Labels.FindBatch(batchKey)?.Parts[job.Client].Retained == 1)
        {
            BatchIndex.Add(job.Client, batchKey);
        }
    }

    /// <summary>Restores a job from a snapshot. Returns false if its sequence number is invalid.</summary>
    public bool Restore(JobRecord job, UInt128 key, UInt128 fingerprint)
    {
        if (key != UInt128.Zero)
        {
            job = job with { KeySlot = Keys.Restore(new KeyRecord(key, fingerprint, job.Id)) + 1 };
        }

        int slot = Jobs.Restore(job);
        ByEnqueueTime.Add(slot);
        Clients.AddJob(job.Client);
        Weight += job.Weight;
        UpdateCounts(job, 1);
        bool isRestored = QueueOf(job).Restore(job.Sequence, slot);
        if (isRestored && job.IsPaused)
        {
            MarkPaused(job);
        }

        return isRestored;
    }

    /// <summary>Builds the indexes once all jobs have been restored.</summary>
    public void IndexRestoredJobs()
    {
        Jobs.BuildIndex();
        Keys.BuildIndex();
    }

    /// <summary>Builds each client's indexes once all jobs and labels have been restored, and before any lease is.</summary>
    public void IndexRestoredClients()
    {
        foreach (SequenceQueue queue in (ReadOnlySpan<SequenceQueue>)[Completed, Pulled, Cancelled])
        {
            for (ulong cursor = 0; queue.TryStep(isBackward: false, ref cursor, out int slot, JobState.None);)
            {
                Clients[Jobs[slot].Client].Results.Append(slot, Jobs[slot].State, BatchOfResult(Jobs[slot]));
            }
        }

        foreach ((UInt128 key, Batch batch) in Labels.BatchesByKey)
        {
            foreach (int client in batch.Parts.Keys)
            {
                BatchIndex.Add(client, key);
            }
        }
    }

    /// <summary>Stores a job with a new state and moves it to that state's queue.</summary>
    public void Transition(int slot, JobRecord job)
    {
        JobRecord before = Jobs[slot];
        Invariant.That(
            (before.State, job.State) is (JobState.Pending, JobState.Completed)
                or (JobState.Pending, JobState.Cancelled)
                or (JobState.Completed, JobState.Pulled),
            "the state transition is valid");
        RemoveFromQueue(slot, before);
        if (job.HasProof && job.Done > before.Done)
        {
            Proofs.Add(job, before.Done);
        }

        job = job with { PauseLevel = PauseLevel.None };
        Jobs.Replace(slot, job with { Sequence = AddToQueue(slot, job) });
    }

    /// <summary>Delivers a completed job under a lease.</summary>
    public void LeaseResult(int slot)
    {
        Leases.Acquire(slot, Jobs[slot].Id);
        MarkLeased(slot, isLeased: true);
    }

    /// <summary>Ends a lease. Its unacknowledged results become available again at their original queue positions.</summary>
    /// <returns>The number of results released.</returns>
    public int EndLease(int pullSlot)
    {
        PullRecord pull = Pulls.Records[pullSlot];
        int released = 0;
        for (ulong sequence = pull.FirstJob; sequence < pull.EndJob; sequence++)
        {
            if (Leases.Active.SlotAt(sequence) is >= 0 and int slot)
            {
                Leases.Release(slot, Jobs[slot].Id);
                MarkLeased(slot, isLeased: false);
                released++;
            }
        }

        Pulls.EndLease(pullSlot);
        return released;
    }

    public void SetProgress(int slot, Digest512 digest, ulong done)
    {
        JobRecord job = Jobs[slot];
        Invariant.That(job.State == JobState.Pending, "only a pending job makes progress");
        Invariant.That(done >= 1 && done < job.Iterations, "a checkpoint is before the end");
        Update(slot, job with { Digest = digest, Done = done });
        if (job.HasProof)
        {
            Proofs.Add(Jobs[slot], job.Done);
        }
    }

    /// <summary>Pauses or resumes a pending job without changing its queue position.</summary>
    public void SetPauseLevel(int slot, PauseLevel level)
    {
        Update(slot, Jobs[slot] with { PauseLevel = level });
        MarkPaused(Jobs[slot]);
    }

    /// <summary>Moves a pending job to the back of the queue for its new priority.</summary>
    public void SetPriority(int slot, int priority, bool isGlobalPriority)
    {
        JobRecord job = Jobs[slot];
        RemoveFromQueue(slot, job);
        job = job with { Priority = priority, IsGlobalPriority = isGlobalPriority };
        Jobs.Replace(slot, job with { Sequence = AddToQueue(slot, job) });
    }

    /// <summary>Removes a finished job with its idempotency key, label and proof, and a client with its last job.</summary>
    public void Evict(int slot, bool isReplaced = false)
    {
        JobRecord job = Jobs[slot];
        Invariant.That(job.State != JobState.Pending, "a pending job is never evicted");
        RemoveFromQueue(slot, job);
        Weight -= job.Weight;
        if (job.HasProof)
        {
            Proofs.Remove(job);
        }

        if (job.KeySlot != 0)
        {
            Keys.Remove(job.KeySlot - 1);
        }

        UInt128 batch = Labels.BatchOf(job.Id);
        Labels.Remove(slot, job, isReplaced);
        if (batch != UInt128.Zero && Labels.FindBatch(batch) is var left && left?.Parts.ContainsKey(job.Client) != true)
        {
            BatchIndex.Remove(job.Client, batch, isLast: left is null);
        }

        ByEnqueueTime.Remove(slot);
        Jobs.Remove(slot);
        if (--Clients[job.Client].Jobs == 0 && Clients.AreNamed)
        {
            Forget(Clients[job.Client]);
        }
    }

    /// <summary>Removes a client without jobs.</summary>
    public void Forget(Client client)
    {
        Pending.RemoveClient(client.Number);
        Clients.Remove(client);
    }

    /// <summary>
    /// Restores a lease from a snapshot. Returns false if its job is missing or its sequence number is invalid.
    /// </summary>
    public bool RestoreLease(LeaseRecord lease)
    {
        int slot = Jobs.Find(lease.Job);
        if (slot < 0 || Jobs[slot].State != JobState.Completed)
        {
            return false;
        }

        Leases.Records.Add(lease);
        bool isLeased = lease.Sequence > 0 && Leases.Active.Restore(lease.Sequence - 1, slot);
        if (isLeased)
        {
            MarkLeased(slot, isLeased);
        }

        return isLeased || lease.Sequence == 0;
    }

    /// <summary>Sets the clock back and clamps all timestamps to the new time. Leases keep their remaining duration.</summary>
    public Outcome RewindClock(long timeMs)
    {
        Pulls.RewindClock(timeMs, aheadMs: LastTimeMs - timeMs);
        LastTimeMs = timeMs;
        for (int slot = 0; slot < Jobs.SlotCount; slot++)
        {
            JobRecord job = Jobs[slot];
            if (job.EnqueuedMs > timeMs)
            {
                ByEnqueueTime.Remove(slot);
                Jobs.Replace(slot, job with { EnqueuedMs = timeMs, FinishedMs = Math.Min(job.FinishedMs, timeMs) });
                ByEnqueueTime.Add(slot);
            }
            else if (job.FinishedMs > timeMs)
            {
                Jobs.Replace(slot, job with { FinishedMs = timeMs });
            }
        }

        Labels.RewindClock(timeMs);
        for (int i = 0; i < Quarantined.Count; i++)
        {
            // Replace rather than mutate: a snapshot being written may still reference the old message.
            Quarantined[i] = new Quarantine(Quarantined[i]) { SinceMs = Math.Min(Quarantined[i].SinceMs, timeMs) };
        }

        return new Outcome();
    }

    /// <summary>
    /// Replaces the limits that one client could use up for all: batches count against the <see cref="Capacity"/> instead,
    /// pauses are limited per client, and recent empty pulls are kept.
    /// </summary>
    public Code UseFairLimits()
    {
        if (Pauses.Limit != PauseLimit.Shared)
        {
            return HasFairLimits ? Code.Duplicate : Code.Stale;
        }

        (Pauses.Limit, Pulls.MaxEmpty) = (PauseLimit.Fair, Limits.MaxRecentEmptyPulls);
        return Code.Ok;
    }

    public void CheckCounts() => Invariant.That(
        Jobs.Count == Pending.Count + Completed.Count + Pulled.Count + Cancelled.Count && Keys.Count <= Jobs.Count,
        "every job is in exactly one queue");

    /// <summary>Updates a pending job without moving it to another queue.</summary>
    private void Update(int slot, JobRecord job)
    {
        UpdateCounts(Jobs[slot], -1);
        Jobs.Replace(slot, job);
        UpdateCounts(job, 1);
    }

    private ulong AddToQueue(int slot, in JobRecord job)
    {
        UpdateCounts(job, 1);
        ulong sequence = QueueOf(job).Append(slot);
        if (job.State == JobState.Pending)
        {
            Pending.OnAppended(job);
        }
        else
        {
            Clients[job.Client].Results.Append(slot, job.State, BatchOfResult(job));
        }

        if (job.IsPaused)
        {
            MarkPaused(job with { Sequence = sequence });
        }

        return sequence;
    }

    /// <summary>
    /// Syncs the queue's Hidden tag with the job's paused flag, so that the scheduler's scans skip paused jobs.
    /// </summary>
    private void MarkPaused(in JobRecord job) =>
        Pending.QueueOf(job).SetState(job.Sequence, job.IsPaused ? SequenceQueue.Hidden : JobState.None);

    private void RemoveFromQueue(int slot, in JobRecord job)
    {
        UpdateCounts(job, -1);
        QueueOf(job).Remove(job.Sequence, slot);
        if (job.State == JobState.Pending)
        {
            return;
        }

        Clients[job.Client].Results.Remove(Jobs, slot, BatchOfResult(job));
        ulong leaseSequence = job.State == JobState.Completed ? Leases.Remove(slot, job.Id) : 0;
        if (leaseSequence > 0 && Pulls.FindByLease(leaseSequence - 1) is var pull && !Leases.HasActive(Pulls.Records[pull]))
        {
            Pulls.EndLease(pull);
        }
    }

    private void MarkLeased(int slot, bool isLeased)
    {
        JobRecord job = Jobs[slot];
        Completed.SetState(job.Sequence, isLeased ? SequenceQueue.Hidden : JobState.None);
        Clients[job.Client].Results.MarkLeased(Jobs, slot, BatchOfResult(job), isLeased);
        Labels.MarkLeased(job.Id, isLeased);
    }

    private UInt128 BatchOfResult(in JobRecord job) => job.State == JobState.Completed ? Labels.BatchOf(job.Id) : UInt128.Zero;

    private void UpdateCounts(in JobRecord job, int delta)
    {
        Clients[job.Client].UpdateCounts(job, delta);
        _jobsOfOtherFunctions += job.Function == HashKind.Sha512 ? 0 : delta;
        if (job.State == JobState.Pending)
        {
            Pending.UpdateCounts(job, delta);
        }

        Labels.UpdateCounts(job, delta);
    }

    private SequenceQueue QueueOf(in JobRecord job) => job.State switch
    {
        JobState.Pending => Pending.QueueOf(job),
        JobState.Completed => Completed,
        JobState.Pulled => Pulled,
        JobState.Cancelled => Cancelled,
        _ => throw new InvariantException($"no queue for state {job.State}"),
    };

    private UInt128 HashScalars()
    {
        StateHash hash = new StateHash(StateHash.ItemKind.Scalars).Add((ulong)LastTimeMs).Add(DifferentResults);
        foreach (Quarantine quarantine in Quarantined)
        {
            hash = hash.Add((ulong)quarantine.SinceMs).AddText(quarantine.Node + quarantine.Reason);
        }

        hash = Clients.AreNamed ? hash.Add(Pending.FirstSequence) : hash;
        return Pauses.AddToHash(hash).Finish();
    }

    private UInt128 HashQueues(IEnumerable<int> indexes) =>
        indexes.Aggregate(UInt128.Zero, (sum, index) => sum + HashQueue(index, QueueAt(index)!));
}
