using System.Text;
using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// The replicated state: tables, queues and counters. All changes go through its methods, which keep the tables, queues and
/// digest consistent.
/// </summary>
internal sealed class JobTables
{
    /// <summary>Number of job queues: pending jobs by client and priority, completed, pulled, cancelled.</summary>
    public const int JobQueueCount = PendingQueue.QueueCount + 3;

    /// <summary>Includes the two queues of pulls, and that of results under a lease.</summary>
    public const int TotalQueueCount = JobQueueCount + 3;

    private readonly int[] _outstandingByClient = new int[Limits.MaxClients];
    private readonly int[] _completedByClient = new int[Limits.MaxClients];

    public JobTables() => ByEnqueueTime = new EnqueueTimeIndex(Jobs);

    public Table<JobRecord> Jobs { get; } = new();

    public EnqueueTimeIndex ByEnqueueTime { get; }

    public Table<KeyRecord> Keys { get; } = new();

    public Pulls Pulls { get; } = new();

    public Labels Labels { get; } = new();

    public Leases Leases { get; } = new();

    public Proofs Proofs { get; } = new();

    public Pauses Pauses { get; } = new();

    /// <summary>The clients that have sent jobs.</summary>
    public ClientNames Producers { get; } = new();

    /// <summary>The clients that have got results. They are not among the senders, because the jobs of a sender can be changed by
    /// its name only while no other one has the same number.</summary>
    public ClientNames Consumers { get; } = new();

    public PendingQueue Pending { get; } = new();

    /// <summary>Jobs with results to pull, in order of completion.</summary>
    public SequenceQueue Completed { get; } = new();

    public SequenceQueue Pulled { get; } = new();

    public SequenceQueue Cancelled { get; } = new();

    /// <summary>Nodes that get no work, oldest first.</summary>
    public List<Quarantine> Quarantined { get; } = [];

    /// <summary>The latest time stamp applied, in Unix ms. It only goes back with <see cref="RewindClock"/>.</summary>
    public long LastTimeMs { get; set; }

    /// <summary>Whether the state began with a backup of version 0.1, whose keys have another form.</summary>
    public bool HasLegacyKeys { get; set; }

    /// <summary>How often a second result differed from the first.</summary>
    public ulong DifferentResults { get; set; }

    /// <summary>The number of jobs, where those with a proof count more (<see cref="JobRecord.Weight"/>).</summary>
    public long Weight { get; private set; }

    /// <summary>Whether there is anything in the state that only nodes with leases and proofs understand.</summary>
    public bool UsesLeases => Leases.Active.Next > 0 || Proofs.Points.Count > 0;

    /// <summary>Whether there is anything in the state that only nodes understand that can pause jobs.</summary>
    public bool UsesPauses => Pauses.All.Count > 0 || Pending.PausedCount > 0;

    /// <summary>
    /// A hash of everything that affects future outcomes. It does not include the log index, so equal states have the same
    /// digest even if they come from different logs.
    /// </summary>
    public UInt128 Digest =>
        Jobs.Digest + Keys.Digest + Pulls.Records.Digest + Labels.Digest + Leases.Records.Digest + Proofs.Points.Digest
        + HashScalars();

    public UInt128 RecomputeDigest() =>
        Jobs.RecomputeDigest() + Keys.RecomputeDigest() + Pulls.Records.RecomputeDigest() + Labels.RecomputeDigest()
        + Leases.Records.RecomputeDigest() + Proofs.Points.RecomputeDigest() + HashScalars();

    /// <summary>Memory left by forgotten jobs, which new ones take first.</summary>
    public long FreeBytes => Jobs.FreeBytes + Keys.FreeBytes + Pulls.Records.FreeBytes + Labels.FreeBytes
        + Leases.Records.FreeBytes + Proofs.Points.FreeBytes;

    /// <summary>Numbers of the queues that have ever been used.</summary>
    public IEnumerable<int> UsedQueues => Pending.Used.Concat(
        Enumerable.Range(PendingQueue.QueueCount, TotalQueueCount - PendingQueue.QueueCount)
            .Where(index => QueueAt(index)!.Next > 0));

    /// <summary>Returns the queue with this number, or null if it is for pending jobs and was never used.</summary>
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

    /// <summary>Number of a client's unfinished or unpulled jobs, counted like <see cref="Weight"/>.</summary>
    public int OutstandingOf(int client) => _outstandingByClient[client];

    /// <summary>Number of a client's results that nobody has pulled yet.</summary>
    public int CompletedOf(int client) => _completedByClient[client];

    /// <summary>Adds a new job, which is pending or already completed.</summary>
    public void Add(JobRecord job, UInt128 key, string name = "", string batch = "", UInt128 batchKey = default)
    {
        if (key != UInt128.Zero)
        {
            job = job with { KeySlot = Keys.Add(new KeyRecord(key, KeyRecord.FingerprintOf(job), job.Id)) + 1 };
        }

        job = job with { Sequence = QueueOf(job).Next };
        int slot = Jobs.Add(job);
        ByEnqueueTime.Add(slot);
        Weight += job.Weight;
        if (job.HasProof)
        {
            Proofs.Add(job, previous: 0);
        }

        Labels.Add(slot, job.Id, name, batchKey, batch);
        AddToQueue(slot, job);
    }

    /// <summary>Restores a job from a snapshot. Returns false if its place is invalid.</summary>
    public bool Restore(JobRecord job, UInt128 key, UInt128 fingerprint)
    {
        if (key != UInt128.Zero)
        {
            job = job with { KeySlot = Keys.Restore(new KeyRecord(key, fingerprint, job.Id)) + 1 };
        }

        int slot = Jobs.Restore(job);
        ByEnqueueTime.Add(slot);
        Weight += job.Weight;
        UpdateCounts(job, 1);
        bool isRestored = QueueOf(job).Restore(job.Sequence, slot);
        if (isRestored && job.IsPaused)
        {
            MarkPaused(job);
        }

        return isRestored;
    }

    /// <summary>Moves a job to the queue for its new state, which the record already has.</summary>
    public void Transition(int slot, JobRecord job)
    {
        JobRecord before = Jobs[slot];
        Invariant.That(
            (before.State, job.State) is (JobState.Pending, JobState.Completed)
                or (JobState.Pending, JobState.Cancelled)
                or (JobState.Completed, JobState.Pulled),
            "a job's change of state is allowed");
        RemoveFromQueue(slot, before);
        if (job.HasProof && job.Done > before.Done)
        {
            Proofs.Add(job, before.Done);
        }

        job = job with { IsPaused = false };
        Jobs.Replace(slot, job with { Sequence = AddToQueue(slot, job) });
    }

    /// <summary>Delivers a completed job under a lease.</summary>
    public void LeaseResult(int slot)
    {
        Leases.Acquire(slot, Jobs[slot].Id);
        MarkLeased(slot, isLeased: true);
    }

    /// <summary>Ends the lease of a pull. What it still holds can be pulled again, in its old place.</summary>
    /// <returns>The number of results that it held.</returns>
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

    /// <summary>Pauses or resumes a pending job, which keeps its place.</summary>
    public void SetPaused(int slot, bool isPaused)
    {
        Update(slot, Jobs[slot] with { IsPaused = isPaused });
        MarkPaused(Jobs[slot]);
    }

    /// <summary>Puts a pending job at the end of the queue for another priority.</summary>
    public void SetPriority(int slot, int priority, bool overtakes)
    {
        JobRecord job = Jobs[slot];
        RemoveFromQueue(slot, job);
        job = job with { Priority = priority, Overtakes = overtakes };
        Jobs.Replace(slot, job with { Sequence = AddToQueue(slot, job) });
    }

    /// <summary>Removes a finished job, with its idempotency key and label.</summary>
    public void Evict(int slot)
    {
        JobRecord job = Jobs[slot];
        Invariant.That(job.State != JobState.Pending, "an unfinished job is never forgotten");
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

        Labels.Remove(slot, job.Id);
        ByEnqueueTime.Remove(slot);
        Jobs.Remove(slot);
    }

    /// <summary>Restores a lease from a snapshot. Returns false if its job is missing or its place is invalid.</summary>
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

    /// <summary>Makes this the latest time, and lets nothing be later. Leases keep the time that they have left.</summary>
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

        for (int i = 0; i < Quarantined.Count; i++)
        {
            // A new one, because a snapshot may still be writing the old one.
            Quarantined[i] = new Quarantine(Quarantined[i]) { SinceMs = Math.Min(Quarantined[i].SinceMs, timeMs) };
        }

        return new Outcome();
    }

    public void CheckCounts() => Invariant.That(
        Jobs.Count == Pending.Count + Completed.Count + Pulled.Count + Cancelled.Count && Keys.Count <= Jobs.Count,
        "every job is in exactly one queue");

    /// <summary>Changes a pending job that stays in its queue.</summary>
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
        if (job.IsPaused)
        {
            MarkPaused(job with { Sequence = sequence });
        }

        return sequence;
    }

    /// <summary>Lets searches for work pass over a paused job, or find it again.</summary>
    private void MarkPaused(in JobRecord job) =>
        Pending.QueueOf(job).SetState(job.Sequence, job.IsPaused ? SequenceQueue.Hidden : JobState.None);

    private void RemoveFromQueue(int slot, in JobRecord job)
    {
        UpdateCounts(job, -1);
        QueueOf(job).Remove(job.Sequence, slot);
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
        Labels.MarkLeased(job.Id, isLeased);
    }

    private void UpdateCounts(in JobRecord job, int delta)
    {
        _outstandingByClient[job.Client] += job.State is JobState.Pending or JobState.Completed ? delta * job.Weight : 0;
        _completedByClient[job.Client] += job.State == JobState.Completed ? delta : 0;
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
            hash = Encoding.UTF8.GetBytes(quarantine.Node + quarantine.Reason)
                .Aggregate(hash.Add((ulong)quarantine.SinceMs), (state, value) => state.Add((ulong)value));
        }

        UInt128 sum = Pauses.AddToHash(hash).Finish();
        foreach (int index in UsedQueues)
        {
            sum += new StateHash(StateHash.ItemKind.Queue).Add((ulong)index).Add(QueueAt(index)!.Next).Finish();
        }

        return sum;
    }
}
