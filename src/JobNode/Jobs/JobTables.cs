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
    public const int QueueCount = PendingQueue.QueueCount + 3;

    /// <summary>Includes the two queues of pulls, and that of results under a lease.</summary>
    public const int AllQueueCount = QueueCount + 3;

    private readonly int[] _heldBy = new int[Limits.ClientsMax];
    private readonly int[] _completedOf = new int[Limits.ClientsMax];

    public JobTables() => Sent = new SentOrder(Jobs);

    public Table<JobRecord> Jobs { get; } = new();

    public SentOrder Sent { get; }

    public Table<KeyRecord> Keys { get; } = new();

    public Pulls Pulls { get; } = new();

    public Labels Labels { get; } = new();

    public Leases Leases { get; } = new();

    public Proofs Proofs { get; } = new();

    public Pauses Pauses { get; } = new();

    /// <summary>The clients that have sent jobs.</summary>
    public ClientNames Senders { get; } = new();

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

    /// <summary>The latest time stamp applied, in Unix ms. It only goes back with <see cref="TurnBack"/>.</summary>
    public long LastTimeMs { get; set; }

    /// <summary>Whether the state began with a backup of version 0.1, whose keys have another form.</summary>
    public bool HasOldKeys { get; set; }

    /// <summary>How often a second result differed from the first.</summary>
    public ulong DifferentResults { get; set; }

    /// <summary>The number of jobs, where those with a proof count more (<see cref="JobRecord.Weight"/>).</summary>
    public long Weight { get; private set; }

    /// <summary>Whether there is anything in the state that only nodes with leases and proofs understand.</summary>
    public bool NeedsLeases => Leases.Held.Next > 0 || Proofs.Points.Count > 0;

    /// <summary>Whether there is anything in the state that only nodes understand that can pause jobs.</summary>
    public bool NeedsPauses => Pauses.All.Count > 0 || Pending.PausedCount > 0;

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
        Enumerable.Range(PendingQueue.QueueCount, AllQueueCount - PendingQueue.QueueCount)
            .Where(number => QueueAt(number)!.Next > 0));

    /// <summary>Returns the queue with this number, or null if it is for pending jobs and was never used.</summary>
    public SequenceQueue? QueueAt(int number) => (number - PendingQueue.QueueCount) switch
    {
        < 0 => Pending[number],
        0 => Completed,
        1 => Pulled,
        2 => Cancelled,
        3 => Pulls.Found,
        4 => Pulls.Empty,
        _ => Leases.Held,
    };

    /// <summary>Number of a client's unfinished or unpulled jobs, counted like <see cref="Weight"/>.</summary>
    public int HeldBy(int client) => _heldBy[client];

    /// <summary>Number of a client's results that nobody has pulled yet.</summary>
    public int CompletedOf(int client) => _completedOf[client];

    /// <summary>Adds a new job, which is pending or already completed.</summary>
    public void Admit(JobRecord job, UInt128 key, string name = "", string batch = "", UInt128 batchKey = default)
    {
        if (key != UInt128.Zero)
        {
            job = job with { KeySlot = Keys.Add(new KeyRecord(key, KeyRecord.FingerprintOf(job), job.Id)) + 1 };
        }

        job = job with { Place = QueueOf(job).Next };
        int slot = Jobs.Add(job);
        Sent.Add(slot);
        Weight += job.Weight;
        if (job.HasProof)
        {
            Proofs.Add(job, before: 0);
        }

        Labels.Add(slot, job.Id, name, batchKey, batch);
        Join(slot, job);
    }

    /// <summary>Restores a job from a snapshot. Returns false if its place is invalid.</summary>
    public bool Readmit(JobRecord job, UInt128 key, UInt128 fingerprint)
    {
        if (key != UInt128.Zero)
        {
            job = job with { KeySlot = Keys.Restore(new KeyRecord(key, fingerprint, job.Id)) + 1 };
        }

        int slot = Jobs.Restore(job);
        Sent.Add(slot);
        Weight += job.Weight;
        CountHeld(job, 1);
        bool isRestored = QueueOf(job).Restore(job.Place, slot);
        if (isRestored && job.IsPaused)
        {
            ShowPause(job);
        }

        return isRestored;
    }

    /// <summary>Moves a job to the queue for its new state, which the record already has.</summary>
    public void Move(int slot, JobRecord job)
    {
        JobRecord before = Jobs[slot];
        Invariant.That(
            (before.State, job.State) is (JobState.Pending, JobState.Completed)
                or (JobState.Pending, JobState.Cancelled)
                or (JobState.Completed, JobState.Pulled),
            "a job's change of state is allowed");
        Leave(slot, before);
        if (job.HasProof && job.Done > before.Done)
        {
            Proofs.Add(job, before.Done);
        }

        job = job with { IsPaused = false };
        Jobs.Replace(slot, job with { Place = Join(slot, job) });
    }

    /// <summary>Delivers a completed job under a lease.</summary>
    public void Hold(int slot)
    {
        Leases.Hold(slot, Jobs[slot].Id);
        Mark(slot, isHeld: true);
    }

    /// <summary>Ends the lease of a pull. What it still holds can be pulled again, in its old place.</summary>
    /// <returns>The number of results that it held.</returns>
    public int EndLease(int pullSlot)
    {
        PullRecord pull = Pulls.Records[pullSlot];
        int held = 0;
        for (ulong place = pull.FirstJob; place < pull.EndJob; place++)
        {
            if (Leases.Held.SlotAt(place) is >= 0 and int slot)
            {
                Leases.GiveBack(slot, Jobs[slot].Id);
                Mark(slot, isHeld: false);
                held++;
            }
        }

        Pulls.End(pullSlot);
        return held;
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
    public void Pause(int slot, bool isPaused)
    {
        Update(slot, Jobs[slot] with { IsPaused = isPaused });
        ShowPause(Jobs[slot]);
    }

    /// <summary>Puts a pending job at the end of the queue for another priority.</summary>
    public void Prioritize(int slot, int priority, bool overtakes)
    {
        JobRecord job = Jobs[slot];
        Leave(slot, job);
        job = job with { Priority = priority, Overtakes = overtakes };
        Jobs.Replace(slot, job with { Place = Join(slot, job) });
    }

    /// <summary>Removes a finished job, with its idempotency key and label.</summary>
    public void Forget(int slot)
    {
        JobRecord job = Jobs[slot];
        Invariant.That(job.State != JobState.Pending, "an unfinished job is never forgotten");
        Leave(slot, job);
        Weight -= job.Weight;
        if (job.HasProof)
        {
            Proofs.Forget(job);
        }

        if (job.KeySlot != 0)
        {
            Keys.Remove(job.KeySlot - 1);
        }

        Labels.Forget(slot, job.Id);
        Sent.Remove(slot);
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
        bool isHeld = lease.HeldAt > 0 && Leases.Held.Restore(lease.HeldAt - 1, slot);
        if (isHeld)
        {
            Mark(slot, isHeld);
        }

        return isHeld || lease.HeldAt == 0;
    }

    /// <summary>Makes this the latest time, and lets nothing be later. Leases keep the time that they have left.</summary>
    public Outcome TurnBack(long timeMs)
    {
        Pulls.TurnBack(timeMs, aheadMs: LastTimeMs - timeMs);
        LastTimeMs = timeMs;
        for (int slot = 0; slot < Jobs.SlotsEnd; slot++)
        {
            JobRecord job = Jobs[slot];
            if (job.EnqueuedMs > timeMs)
            {
                Sent.Remove(slot);
                Jobs.Replace(slot, job with { EnqueuedMs = timeMs, FinishedMs = Math.Min(job.FinishedMs, timeMs) });
                Sent.Add(slot);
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
        CountHeld(Jobs[slot], -1);
        Jobs.Replace(slot, job);
        CountHeld(job, 1);
    }

    private ulong Join(int slot, in JobRecord job)
    {
        CountHeld(job, 1);
        ulong place = QueueOf(job).Append(slot);
        if (job.IsPaused)
        {
            ShowPause(job with { Place = place });
        }

        return place;
    }

    /// <summary>Lets searches for work pass over a paused job, or find it again.</summary>
    private void ShowPause(in JobRecord job) =>
        Pending.Of(job).SetState(job.Place, job.IsPaused ? SequenceQueue.Held : JobState.None);

    private void Leave(int slot, in JobRecord job)
    {
        CountHeld(job, -1);
        QueueOf(job).Remove(job.Place, slot);
        ulong heldAt = job.State == JobState.Completed ? Leases.Forget(slot, job.Id) : 0;
        if (heldAt > 0 && Pulls.FindHolder(heldAt - 1) is var pull && !Leases.HasAnyOf(Pulls.Records[pull]))
        {
            Pulls.End(pull);
        }
    }

    private void Mark(int slot, bool isHeld)
    {
        JobRecord job = Jobs[slot];
        Completed.SetState(job.Place, isHeld ? SequenceQueue.Held : JobState.None);
        Labels.Mark(job.Id, isHeld);
    }

    private void CountHeld(in JobRecord job, int change)
    {
        _heldBy[job.Client] += job.State is JobState.Pending or JobState.Completed ? change * job.Weight : 0;
        _completedOf[job.Client] += job.State == JobState.Completed ? change : 0;
        if (job.State == JobState.Pending)
        {
            Pending.CountIn(job, change);
        }

        Labels.Count(job, change);
    }

    private SequenceQueue QueueOf(in JobRecord job) => job.State switch
    {
        JobState.Pending => Pending.Of(job),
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
                .Aggregate(hash.Add((ulong)quarantine.SinceMs), (text, part) => text.Add((ulong)part));
        }

        UInt128 sum = Pauses.AddTo(hash).Finish();
        foreach (int number in UsedQueues)
        {
            sum += new StateHash(StateHash.ItemKind.Queue).Add((ulong)number).Add(QueueAt(number)!.Next).Finish();
        }

        return sum;
    }
}
