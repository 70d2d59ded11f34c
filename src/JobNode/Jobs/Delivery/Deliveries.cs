using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>
/// Records who has received which results. A pull dequeues results; a lease hides them until they are acknowledged or handed
/// back, or it expires. Every request carries an idempotency key, so it can be retried. A result leaves the completed queue only
/// through this class, so no lease outlives its job.
/// </summary>
internal sealed class Deliveries(JobStore jobs, JobQueues queues, Clients clients, BatchStore batches, Labels labels)
{
    public Pulls Pulls { get; } = new();

    public Leases Leases { get; } = new(jobs, queues, clients, labels);

    public UInt128 Checksum => Pulls.Records.Checksum + Leases.Records.Checksum + (ulong)Leases.Retries.ShiftMs;

    /// <summary>When the last lease or delay ends in Unix ms, or 0 if there is none.</summary>
    public long LastDeadlineMs => Math.Max(Pulls.LastExpiryMs, Leases.Retries.LastDueMs);

    public UInt128 RecomputeChecksum() =>
        Pulls.Records.RecomputeChecksum() + Leases.Records.RecomputeChecksum() + (ulong)Leases.Retries.ShiftMs;

    /// <summary>Resolves the owner that a logged pull asks for against the current state.</summary>
    public ResultFilter FilterOf(UInt128 batch, Owner? owner) =>
        new(batch, OwnerFilter.Resolve(owner, [batch], batches, senders: null));

    public bool HasResults(ResultFilter filter, long nowMs) => queues.HasResults(filter)
        || (Leases.Retries.FindDue(filter, nowMs, isAhead: true) ?? Leases.Retries.FindDue(filter, nowMs, isAhead: false))
            is not null;

    /// <summary>
    /// Finds the pull or acknowledgement that dequeued a result, or the lease that covers it. Returns null if there is none or it
    /// has been evicted.
    /// </summary>
    public PullRecord? FindPull(in JobRecord job)
    {
        if (job.State == JobState.Pulled)
        {
            return Pulls.FindByPulled(job.Sequence);
        }

        ulong sequence = Leases.Of(job.Id).Sequence;
        return sequence > 0 ? Pulls.Records[Pulls.FindByLease(sequence - 1)] : null;
    }

    /// <summary>
    /// Applies a pull, or a lease if <paramref name="leaseMs"/> is set. A known key replays the original results, ignoring the
    /// other fields, and renews their lease. Once the lease has ended the key returns nothing, because the client would not
    /// expect different results. An empty pull fences its key, so that a delayed duplicate cannot dequeue results that no client
    /// would receive. Only a lease passes the fence, or a pull that cites the empty pull's ID and was therefore sent after its
    /// response.
    /// </summary>
    public Outcome Deliver(Pull command, uint? leaseMs, long nowMs)
    {
        UInt128 key = command.Key.ToUInt128();
        long timeMs = nowMs + (leaseMs ?? 0);
        bool isLease = leaseMs is not null;
        bool isKnownKey = Pulls.Records.TryFind(key, out int pullSlot);
        if (isKnownKey && !PassesFence(Pulls.Records[pullSlot], command, isLease))
        {
            if (isLease && Pulls.Records[pullSlot].Kind == PullKind.Leased)
            {
                Pulls.Renew(pullSlot, timeMs);
            }

            return Replay(Pulls.Records[pullSlot]);
        }

        ulong firstJob = isLease ? Leases.Active.Next : queues.Pulled.Next;
        var outcome = new Outcome();
        ResultFilter filter = FilterOf(command.BatchKey.ToUInt128(), command.Owner);
        foreach (int slot in FindResults(filter, command.Newest, nowMs).Take((int)command.Top))
        {
            if (isLease)
            {
                Leases.Acquire(slot);
            }
            else
            {
                MarkPulled(slot);
            }

            outcome.Jobs.Add(ToResult(jobs[slot]));
        }

        // An empty lease leaves no record.
        bool isEmpty = outcome.Jobs.Count == 0;
        if (isLease && isEmpty)
        {
            return outcome;
        }

        if (isKnownKey)
        {
            Pulls.Remove(pullSlot);
        }

        ushort consumer = 0;
        if (!isEmpty)
        {
            consumer = Pulls.Consumers.Acquire(command.Client?.Name);
        }

        Pulls.Add(new PullRecord
        {
            Key = key,
            TimeMs = timeMs,
            FirstJob = firstJob,
            JobCount = (uint)outcome.Jobs.Count,
            Kind = isLease ? PullKind.Leased : PullKind.Taken,
            Consumer = consumer,
        });
        outcome.OwnEmptyPull = isEmpty ? Pulls.Empty.Next : 0;
        return outcome;
    }

    /// <summary>Dequeues results regardless of who leases them. The outcome lists the jobs that this command dequeued.</summary>
    public Outcome Acknowledge(Command request, long nowMs)
    {
        Acknowledgement command = request.Acknowledgement;
        Invariant.That(command.Jobs.Count is >= 1 and <= Limits.MaxJobsPerCommand, "an acknowledgement is within its limit");
        UInt128 key = command.Key.ToUInt128();
        Invariant.That(key != UInt128.Zero, "an acknowledgement has a key");
        if (Pulls.Records.TryFind(key, out int pullSlot))
        {
            return Replay(Pulls.Records[pullSlot]);
        }

        ulong firstJob = queues.Pulled.Next;
        var outcome = new Outcome();
        foreach (ByteString id in command.Jobs)
        {
            if (jobs.TryFindSlot(id.ToUInt128(), request, out int slot)
                && jobs[slot] is { State: JobState.Completed, IsSecret: false })
            {
                MarkPulled(slot);
                outcome.Jobs.Add(new Job { Id = id });
            }
        }

        if (outcome.Jobs.Count > 0)
        {
            Pulls.Add(new PullRecord
            {
                Key = key,
                TimeMs = nowMs,
                FirstJob = firstJob,
                JobCount = (uint)outcome.Jobs.Count,
                Consumer = Pulls.Consumers.Acquire(command.Client?.Name),
            });
        }

        return outcome;
    }

    /// <summary>
    /// Takes results out of a lease that has not expired. The outcome also lists those that this lease has handed back before, so
    /// a retry has the same one until another consumer settles them.
    /// </summary>
    public Outcome Nack(Nack command, bool goesAhead, long nowMs)
    {
        Invariant.That(command.Jobs.Count is >= 1 and <= Limits.MaxJobsPerCommand, "a nack is within its limit");
        Invariant.That(command.DelayMs <= Limits.MaxLeaseMs, "a delay is within its limit");
        UInt128 key = command.Key.ToUInt128();
        ulong tag = LeaseRecord.TagOf(key);
        PullRecord pull = Pulls.Records.TryFind(key, out int pullSlot) ? Pulls.Records[pullSlot] : default;
        bool isLive = pull.Kind == PullKind.Leased && pull.TimeMs > nowMs;
        var outcome = new Outcome();
        foreach (ByteString id in command.Jobs.Distinct())
        {
            LeaseRecord lease = Leases.Of(id.ToUInt128());
            bool isHeld = isLive && lease.Sequence > pull.FirstJob && lease.Sequence <= pull.EndJob;
            if (isHeld && command.HasDelayMs)
            {
                Leases.ReturnFailed(jobs.Records.Find(lease.Job), tag, dueMs: nowMs + command.DelayMs, goesAhead);
            }
            else if (isHeld)
            {
                Leases.ReturnUnstarted(jobs.Records.Find(lease.Job), tag);
            }

            if (isHeld || lease.NackedBy == tag)
            {
                outcome.Jobs.Add(new Job { Id = id });
            }
        }

        if (isLive)
        {
            EndIfSettled(pullSlot);
        }

        return outcome;
    }

    /// <summary>
    /// Ends expired leases. Their unacknowledged results become available again at their original queue positions. The work per
    /// call is bounded; later calls handle the remainder.
    /// </summary>
    /// <returns>True if any results were requeued.</returns>
    public bool ExpireLeases(long nowMs)
    {
        int budget = Limits.MaxJobsPerCommand;
        while (budget > 0 && Pulls.NextExpiry is { } next && next.ExpiryMs <= nowMs)
        {
            int pullSlot = Pulls.Records.Find(next.Pull);
            PullRecord pull = Pulls.Records[pullSlot];
            for (ulong sequence = pull.FirstJob; sequence < pull.EndJob; sequence++)
            {
                int slot = Leases.Active.SlotAt(sequence);
                if (slot >= 0)
                {
                    Leases.Expire(slot);
                    budget--;
                }
            }

            Pulls.EndLease(pullSlot);
        }

        return budget < Limits.MaxJobsPerCommand;
    }

    /// <summary>Evicts the jobs that were pulled before a time, and each pull's record after its last job.</summary>
    /// <returns>What is left of the budget, which counts jobs and records.</returns>
    public int ExpirePulled(long beforeMs, int budget)
    {
        while (budget > 0 && Pulls.TryFindExpired(beforeMs, out int pullSlot))
        {
            ulong end = Pulls.Records[pullSlot].EndJob;
            while (budget > 0 && queues.Pulled.TryNext(0, out ulong sequence, out int slot) && sequence < end)
            {
                jobs.Evict(slot);
                budget--;
            }

            if (budget > 0)
            {
                Pulls.Remove(pullSlot);
                budget--;
            }
        }

        return budget;
    }

    /// <summary>Like <see cref="ExpirePulled"/>, from a pull on. Long jobs stay, and keep the records of their pulls.</summary>
    public int ExpireShort(ulong firstPull, long beforeMs, int budget)
    {
        int spared = 0;
        ulong cursor = firstPull;
        while (budget > 0 && spared < Limits.MaxJobsPerCommand
            && Pulls.NonEmpty.TryStep(isBackward: false, ref cursor, out int pullSlot, JobState.None)
            && Pulls.Records[pullSlot].TimeMs < beforeMs)
        {
            int sparedBefore = spared;
            foreach (int slot in FindPulledBy(Pulls.Records[pullSlot]))
            {
                if (jobs[slot].IsLong)
                {
                    spared++;
                }
                else if (budget > 0)
                {
                    jobs.Evict(slot);
                    budget--;
                }
            }

            if (budget > 0 && spared == sparedBefore)
            {
                Pulls.Remove(pullSlot);
                budget--;
            }
        }

        return budget;
    }

    /// <summary>Lazily enumerates the slots of a pull's retained jobs. The caller may evict each as it goes.</summary>
    public IEnumerable<int> FindPulledBy(PullRecord pull)
    {
        for (ulong next = pull.FirstJob; queues.Pulled.TryNext(next, out next, out int slot) && next < pull.EndJob; next++)
        {
            yield return slot;
        }
    }

    /// <summary>Evicts up to <paramref name="budget"/> results that were completed before a time, leased or not.</summary>
    public void ExpireUnpulled(long beforeMs, int budget)
    {
        while (budget > 0 && queues.TryFindExpired(JobState.Completed, beforeMs, out int slot))
        {
            DropLease(slot);
            jobs.Evict(slot);
            budget--;
        }
    }

    /// <summary>
    /// Lowers the cutoff for unpulled results so that it stops at the first result under a live lease. An Expire command evicts
    /// in queue order, so later results must wait for that lease to end. Leases are ended lazily by pulls, so the expiry time is
    /// checked here.
    /// </summary>
    public long ClampToLeases(long beforeMs, long nowMs)
    {
        // One command cannot reach a lease that is further back.
        int budget = Limits.MaxJobsPerCommand;
        for (ulong cursor = 0; queues.Completed.TryNext(cursor, out cursor, out int slot, SequenceQueue.Hidden); cursor++)
        {
            ref readonly JobRecord job = ref jobs[slot];
            if (job.FinishedMs >= beforeMs || budget == 0)
            {
                break;
            }

            budget--;
            if (FindPull(job)?.TimeMs > nowMs)
            {
                return job.FinishedMs;
            }
        }

        return beforeMs;
    }

    /// <summary>Whether a command may take new results although its key has a record. Only an empty pull is a fence.</summary>
    private static bool PassesFence(in PullRecord known, Pull command, bool isLease) =>
        known.EmptyPullId != 0 && (isLease || command.Fence == known.EmptyPullId);

    /// <summary>
    /// Merges the queue with the retries that are due. Those that are <see cref="LeaseRecord.IsAhead"/> come first. Any other
    /// precedes the next result only if that was completed after the retry became due, and never if the newest are wanted. The
    /// caller must claim each slot before it takes the next.
    /// </summary>
    private IEnumerable<int> FindResults(ResultFilter filter, bool isNewestFirst, long nowMs)
    {
        while (Leases.HasRetriesAhead && Leases.Retries.FindDue(filter, nowMs, isAhead: true) is { } first)
        {
            yield return jobs.Records.Find(first);
        }

        foreach (int slot in queues.FindResults(filter, isNewestFirst))
        {
            while (!isNewestFirst && Leases.HasNacks
                && Leases.Retries.FindDue(filter, jobs[slot].FinishedMs - 1, isAhead: false) is { } earlier)
            {
                yield return jobs.Records.Find(earlier);
            }

            yield return slot;
        }

        while (Leases.Retries.FindDue(filter, nowMs, isAhead: false) is { } retry)
        {
            yield return jobs.Records.Find(retry);
        }
    }

    private void MarkPulled(int slot)
    {
        DropLease(slot);
        jobs.Transition(slot, jobs[slot] with { State = JobState.Pulled });
    }

    /// <summary>Forgets that a result was ever leased, and ends its lease if that covers no other.</summary>
    private void DropLease(int slot)
    {
        ulong sequence = Leases.Remove(slot);
        if (sequence > 0)
        {
            EndIfSettled(Pulls.FindByLease(sequence - 1));
        }
    }

    private void EndIfSettled(int pullSlot)
    {
        if (!Leases.HasActive(Pulls.Records[pullSlot]))
        {
            Pulls.EndLease(pullSlot);
        }
    }

    /// <summary>Rebuilds the outcome of a recorded pull. For a lease, includes only the results that it still covers.</summary>
    private Outcome Replay(in PullRecord pull)
    {
        var outcome = new Outcome { EmptyPull = pull.EmptyPullId };
        SequenceQueue queue = pull.Kind == PullKind.Leased ? Leases.Active : queues.Pulled;
        for (ulong sequence = pull.FirstJob; sequence < pull.EndJob; sequence++)
        {
            int slot = queue.SlotAt(sequence);
            if (slot >= 0)
            {
                outcome.Jobs.Add(ToResult(jobs[slot]));
            }
        }

        return outcome;
    }

    private Job ToResult(in JobRecord job)
    {
        Job result = job.ToJob();

        // The padding is removed, so that nodes which know only SHA-512 return the result correctly too.
        int length = Digest512.LengthOf(job.Function);
        if (length != Digest512.SizeBytes)
        {
            result.Digest = ByteString.CopyFrom(result.Digest.Span[..length]);
        }

        (result.Name, result.Batch) = labels.Of(job.Id);
        LeaseRecord lease = Leases.Of(job.Id);
        result.Deliveries = lease.Deliveries;
        result.LeaseExpired = lease.FollowsExpiry;
        return result;
    }
}
