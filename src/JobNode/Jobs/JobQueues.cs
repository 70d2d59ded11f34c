using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// The order of the jobs: each is in exactly one queue, that of its state. The counts and subqueues of its client and batch
/// follow every move. Paused jobs, leased or secret results, and long cancelled chains keep their positions, but are tagged so
/// that scans can skip them.
/// </summary>
internal sealed class JobQueues(Table<JobRecord> jobs, Clients clients, BatchStore batches, Labels labels)
{
    public PendingQueue Pending { get; } = new();

    /// <summary>Completed jobs that have not been pulled yet, in completion order.</summary>
    public SequenceQueue Completed { get; } = new();

    public SequenceQueue Pulled { get; } = new();

    public SequenceQueue Cancelled { get; } = new();

    public Cancellations Cancellations { get; } = new();

    /// <summary>The jobs that are pending or completed, and may thus still be pulled.</summary>
    public int UnpulledCount => Pending.Count + Completed.Count;

    /// <summary>The proof points that are reserved for pulled and cancelled jobs.</summary>
    public long HistoryProofPoints { get; private set; }

    public SequenceQueue QueueOf(in JobRecord job) => job.State == JobState.Pending ? Pending.QueueOf(job) : QueueOf(job.State);

    /// <returns>The job's sequence number.</returns>
    public ulong Append(int slot, in JobRecord job)
    {
        UpdateCounts(job, 1);
        ulong sequence = QueueOf(job).Append(slot);
        if (job.State == JobState.Pending)
        {
            Pending.OnAppended(job);
        }
        else
        {
            clients[job.ClientNumber].Results.Append(slot, job.State, BatchOfResult(job));
        }

        MarkIfHidden(job, sequence);
        return sequence;
    }

    public void Remove(int slot, in JobRecord job)
    {
        UpdateCounts(job, -1);
        QueueOf(job).Remove(job.Sequence, slot);
        if (job.State != JobState.Pending)
        {
            clients[job.ClientNumber].Results.Remove(jobs, slot, BatchOfResult(job));
        }
    }

    /// <summary>Follows a change of a pending job's progress or pause.</summary>
    public void Update(in JobRecord before, in JobRecord after)
    {
        UpdateCounts(before, -1);
        UpdateCounts(after, 1);
        if (after.IsPaused != before.IsPaused)
        {
            MarkPaused(after, after.Sequence);
        }
    }

    public void MarkHidden(int slot, bool isHidden)
    {
        ref readonly JobRecord job = ref jobs[slot];
        Completed.SetState(job.Sequence, isHidden ? SequenceQueue.Hidden : JobState.None);
        clients[job.ClientNumber].Results.MarkHidden(jobs, slot, BatchOfResult(job), isHidden);
        labels.MarkHidden(job.Id, isHidden);
    }

    /// <summary>Restores a job's position from a snapshot. Returns false if its sequence number is invalid.</summary>
    public bool Restore(int slot, in JobRecord job)
    {
        UpdateCounts(job, 1);
        bool isRestored = QueueOf(job).Restore(job.Sequence, slot);
        if (isRestored)
        {
            MarkIfHidden(job, job.Sequence);
        }

        return isRestored;
    }

    /// <summary>Builds each client's subqueues once all jobs and labels have been restored, and before any lease is.</summary>
    public void IndexRestored()
    {
        foreach (SequenceQueue queue in (ReadOnlySpan<SequenceQueue>)[Completed, Pulled, Cancelled])
        {
            ulong cursor = 0;
            while (queue.TryStep(isBackward: false, ref cursor, out int slot, JobState.None))
            {
                clients[jobs[slot].ClientNumber].Results.Append(slot, jobs[slot].State, BatchOfResult(jobs[slot]));
            }
        }
    }

    /// <summary>Finds the first job in this state, provided that it finished before a time.</summary>
    public bool TryFindExpired(JobState state, long beforeMs, out int slot, bool skipHidden = false) =>
        QueueOf(state).TryNext(0, out _, out slot, skipHidden: skipHidden) && jobs[slot].FinishedMs < beforeMs;

    /// <summary>Finds the first long chain among the cancelled jobs, from a sequence number on.</summary>
    public bool TryFindLongChain(ulong first, out int slot) => Cancelled.TryNext(first, out _, out slot, SequenceQueue.Hidden);

    /// <summary>Lazily enumerates the slots of unleased results. The caller may claim each before it takes the next.</summary>
    public IEnumerable<int> FindResults(ResultFilter filter, bool isNewestFirst)
    {
        (SequenceQueue? queue, JobState state) = QueueOf(filter);
        if (queue is null)
        {
            yield break;
        }

        ulong cursor = isNewestFirst ? queue.End : queue.First;
        while (queue.TryStep(isNewestFirst, ref cursor, out int slot, state, skipHidden: true))
        {
            yield return slot;
        }
    }

    public bool HasResults(ResultFilter filter)
    {
        (SequenceQueue? queue, JobState state) = QueueOf(filter);
        return queue is not null && queue.TryNext(queue.First, out _, out _, state, skipHidden: true);
    }

    /// <summary>
    /// Appends up to <paramref name="max"/> jobs from a pending queue and advances the cursor. Skips paused jobs.
    /// </summary>
    /// <returns>True if the end of the queue was reached.</returns>
    public bool ReadPending(PendingCursor cursor, int queue, int max, List<JobRecord> results)
    {
        ulong next = cursor[queue];
        int remaining = max;
        while (remaining > 0 && Pending[queue]!.TryNext(next, out ulong sequence, out int slot, skipHidden: true))
        {
            remaining--;
            results.Add(jobs[slot]);
            next = sequence + 1;
        }

        cursor[queue] = next;
        return remaining > 0;
    }

    /// <summary>When a client's oldest unfinished job was enqueued, or null if it has none.</summary>
    public long? OldestPendingMs(ClientAccount account)
    {
        // The first job of each queue is its oldest.
        long? oldest = null;
        for (int priority = 0; priority <= Limits.MaxPriority; priority++)
        {
            SequenceQueue? queue = Pending[PendingQueue.IndexOf(account.Number, priority)];
            if (queue is not null && queue.TryNext(0, out _, out int slot))
            {
                oldest = Math.Min(oldest ?? long.MaxValue, jobs[slot].EnqueuedMs);
            }
        }

        return oldest;
    }

    public SequenceQueue QueueOf(JobState finished) => finished switch
    {
        JobState.Completed => Completed,
        JobState.Pulled => Pulled,
        JobState.Cancelled => Cancelled,
        _ => throw new InvariantException($"no queue for state {finished}"),
    };

    /// <summary>
    /// Picks a queue without other results, and the state to scan it for. The choice is a rule of the state machine, because a
    /// batch's queue is in enqueue order and the others are in completion order.
    /// </summary>
    private (SequenceQueue? Queue, JobState State) QueueOf(ResultFilter filter)
    {
        bool isAnyBatch = filter.Batch == UInt128.Zero;
        if (filter.Client is null)
        {
            return isAnyBatch ? (Completed, JobState.None) : (batches.Find(filter.Batch)?.Jobs, JobState.Completed);
        }

        ClientAccount? account = clients.Find(filter.Client);
        if (isAnyBatch)
        {
            return (account?.Results.Queue, JobState.None);
        }

        if (account?.Results.InBatch(filter.Batch) is not { } own)
        {
            return (null, JobState.None);
        }

        Batch batch = batches.Find(filter.Batch)!;
        bool ownsAllResults = own.Count == batch.Totals[JobState.Completed];
        return ownsAllResults ? (batch.Jobs, JobState.Completed) : (own, JobState.None);
    }

    private void MarkIfHidden(in JobRecord job, ulong sequence)
    {
        if (job.IsPaused || job.IsLongCancelledChain)
        {
            QueueOf(job).SetState(sequence, SequenceQueue.Hidden);
        }
    }

    private void MarkPaused(in JobRecord job, ulong sequence) =>
        Pending.QueueOf(job).SetState(sequence, job.IsPaused ? SequenceQueue.Hidden : JobState.None);

    private UInt128 BatchOfResult(in JobRecord job) => job.State == JobState.Completed ? labels.BatchOf(job.Id) : UInt128.Zero;

    private void UpdateCounts(in JobRecord job, int delta)
    {
        clients[job.ClientNumber].UpdateCounts(job, delta);
        if (job.State == JobState.Pending)
        {
            Pending.UpdateCounts(job, delta);
        }
        else if (job.State != JobState.Completed)
        {
            HistoryProofPoints += delta * (job.Weight - 1);
        }

        labels.UpdateCounts(job, delta);
    }
}

/// <summary>The results that a pull may take.</summary>
/// <param name="Batch">A batch key, or zero for any.</param>
/// <param name="Client">A client's name, or null for any.</param>
internal readonly record struct ResultFilter(UInt128 Batch, string? Client);

/// <summary>A reader's position in every pending queue. It survives removals, and new jobs always appear after it.</summary>
internal sealed class PendingCursor
{
    private readonly Dictionary<int, ulong> _next = [];

    public ulong this[int queue]
    {
        get => _next.GetValueOrDefault(queue);
        set => _next[queue] = value;
    }
}
