using Google.Protobuf;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>
/// Result delivery. A pull dequeues results; a lease hides them until they are acknowledged or the lease expires. Every request
/// carries an idempotency key, so it can be retried.
/// </summary>
internal static class Deliveries
{
    /// <summary>
    /// Whether a pull from these batches might find results. An expired lease counts, since the pull would requeue its results.
    /// </summary>
    public static bool HasResults(this JobTables tables, UInt128[] batches, Owner? owner, long nowMs)
    {
        bool hasResults = tables.Pulls.NextExpiry?.ExpiryMs <= nowMs;
        foreach (UInt128 batch in batches)
        {
            hasResults = hasResults || ResultFilter.Of(tables, batch, owner).HasResults(tables);
        }

        return hasResults;
    }

    /// <summary>
    /// Runs on the leader before a command is proposed, and resolves its idempotency key. Returns the outcome of a pull that
    /// would change nothing and so need not be logged; otherwise null.
    /// </summary>
    public static Outcome? ShortCircuit(this JobTables tables, Command command, long nowMs)
    {
        if (LegacyKeys.HasAny(command))
        {
            LegacyKeys.ResolveKey(tables, command);
        }

        if ((command.Pull ?? command.Lease?.Pull) is not { } pull)
        {
            return null;
        }

        PullRecord? existing = tables.ResolveKey(pull, nowMs);
        if (existing is { } record && (record.Kind == PullKind.Ended || !PullAge.TryPassFence(command, record, nowMs)))
        {
            return new Outcome { IsOver = true };
        }

        if (existing is { EmptyPullId: 0 })
        {
            // A retry of a pull that returned results.
            return null;
        }

        ulong emptyPull = existing?.EmptyPullId ?? 0;
        bool isFenced = existing is not null && emptyPull != pull.Fence && (command.Lease is null || pull.IsOnce);
        return isFenced || (pull.MayForget && !tables.HasResults(LegacyKeys.BatchKeysOf(pull), pull.Owner, nowMs))
            ? new Outcome { EmptyPull = emptyPull }
            : null;
    }

    /// <summary>
    /// Applies a pull, or a lease if <paramref name="leaseMs"/> is set. A known key replays the original results, ignoring the
    /// other fields, and renews their lease. Once the lease has ended the key returns nothing, because the client would not
    /// expect different results. An empty pull fences its key, so that a delayed duplicate cannot dequeue results that no client
    /// would receive. Only a lease passes the fence, or a pull that cites the empty pull's ID and was therefore sent after its
    /// response.
    /// </summary>
    public static Outcome Deliver(this JobTables tables, Pull command, uint? leaseMs)
    {
        UInt128 key = command.Key.ToUInt128();
        long timeMs = tables.LastTimeMs + (leaseMs ?? 0);
        int pullSlot = tables.Pulls.Records.Find(key);
        ulong emptyPull = pullSlot < 0 ? 0 : tables.Pulls.Records[pullSlot].EmptyPullId;
        if (pullSlot >= 0 && (emptyPull == 0 || (leaseMs is null && command.Fence != emptyPull)))
        {
            if (leaseMs is not null && tables.Pulls.Records[pullSlot].Kind == PullKind.Leased)
            {
                tables.Pulls.Renew(pullSlot, timeMs);
            }

            return tables.Replay(tables.Pulls.Records[pullSlot]);
        }

        ulong firstJob = (leaseMs is null ? tables.Pulled : tables.Leases.Active).Next;
        var outcome = new Outcome();
        var filter = ResultFilter.Of(tables, command.BatchKey.ToUInt128(), command.Owner);
        foreach (int slot in filter.Find(tables, command.Newest).Take((int)command.Top))
        {
            if (leaseMs is null)
            {
                tables.MarkPulled(slot);
            }
            else
            {
                tables.LeaseResult(slot);
            }

            outcome.Jobs.Add(tables.ToNamedJob(tables.Jobs[slot]));
        }

        if (leaseMs is null || outcome.Jobs.Count > 0)
        {
            if (pullSlot >= 0)
            {
                tables.Pulls.Remove(pullSlot);
            }

            tables.Pulls.Add(new PullRecord
            {
                Key = key,
                TimeMs = timeMs,
                FirstJob = firstJob,
                JobCount = (uint)outcome.Jobs.Count,
                Kind = leaseMs is null ? PullKind.Taken : PullKind.Leased,
                Client = outcome.Jobs.Count == 0 ? default : tables.Pulls.Consumers.Acquire(command.Client?.Name),
            });
            outcome.OwnEmptyPull = outcome.Jobs.Count == 0 ? tables.Pulls.Empty.Next : 0;
        }

        return outcome;
    }

    /// <summary>Dequeues results regardless of who leases them. The outcome lists the jobs that this command dequeued.</summary>
    public static Outcome Acknowledge(this JobTables tables, Command request)
    {
        Acknowledgement command = request.Acknowledgement;
        Invariant.That(command.Jobs.Count is >= 1 and <= Limits.MaxJobsPerCommand, "an acknowledgement is within its limit");
        UInt128 key = command.Key.ToUInt128();
        Invariant.That(key != UInt128.Zero, "an acknowledgement has a key");
        int pullSlot = tables.Pulls.Records.Find(key);
        if (pullSlot >= 0)
        {
            return tables.Replay(tables.Pulls.Records[pullSlot]);
        }

        ulong firstJob = tables.Pulled.Next;
        var outcome = new Outcome();
        foreach (ByteString id in command.Jobs)
        {
            int slot = tables.FindSlot(id.ToUInt128(), request);
            if (slot >= 0 && tables.Jobs[slot].State == JobState.Completed)
            {
                tables.MarkPulled(slot);
                outcome.Jobs.Add(new Job { Id = id });
            }
        }

        if (outcome.Jobs.Count > 0)
        {
            tables.Pulls.Add(new PullRecord
            {
                Key = key,
                TimeMs = tables.LastTimeMs,
                FirstJob = firstJob,
                JobCount = (uint)outcome.Jobs.Count,
                Client = tables.Pulls.Consumers.Acquire(command.Client?.Name),
            });
        }

        return outcome;
    }

    /// <summary>Ends expired leases. The work per call is bounded; later calls handle the remainder.</summary>
    /// <returns>True if any results were requeued.</returns>
    public static bool ExpireLeases(this JobTables tables)
    {
        int budget = Limits.MaxJobsPerCommand;
        while (budget > 0 && tables.Pulls.NextExpiry is { } next && next.ExpiryMs <= tables.LastTimeMs)
        {
            budget -= tables.EndLease(tables.Pulls.Records.Find(next.Pull));
        }

        return budget < Limits.MaxJobsPerCommand;
    }

    /// <summary>
    /// Finds the record for a pull's key. If the key is reusable and its lease has ended, replaces it with a derived key that can
    /// lease new results.
    /// </summary>
    private static PullRecord? ResolveKey(this JobTables tables, Pull pull, long nowMs)
    {
        while (tables.Pulls.Records.Find(pull.Key.ToUInt128()) is >= 0 and int slot)
        {
            PullRecord existing = tables.Pulls.Records[slot];
            if (pull.IsOnce || existing.Kind == PullKind.Taken || (existing.Kind == PullKind.Leased && existing.TimeMs > nowMs))
            {
                return existing;
            }

            pull.Key = (existing.Kind == PullKind.Ended ? tables.Pulls.SkipEndedLeases(existing) : existing).NextKey.ToBytes();
        }

        return null;
    }

    private static void MarkPulled(this JobTables tables, int slot) =>
        tables.Transition(slot, tables.Jobs[slot] with { State = JobState.Pulled });

    /// <summary>Rebuilds the outcome of a recorded pull. For a lease, includes only the results that it still holds.</summary>
    private static Outcome Replay(this JobTables tables, in PullRecord pull)
    {
        var outcome = new Outcome { EmptyPull = pull.EmptyPullId };
        SequenceQueue queue = pull.Kind == PullKind.Leased ? tables.Leases.Active : tables.Pulled;
        for (ulong sequence = pull.FirstJob; sequence < pull.EndJob; sequence++)
        {
            if (queue.SlotAt(sequence) is >= 0 and int slot)
            {
                outcome.Jobs.Add(tables.ToNamedJob(tables.Jobs[slot]));
            }
        }

        return outcome;
    }

    private static Job ToNamedJob(this JobTables tables, in JobRecord job)
    {
        Job named = job.ToJob();

        // Without the padding, so that nodes which know only SHA-512 return the result correctly too.
        int length = Digest512.LengthOf(job.Function);
        named.Digest = length == Digest512.SizeBytes ? named.Digest : ByteString.CopyFrom(named.Digest.Span[..length]);
        named.Name = tables.FindLabel(job.Id).Name;
        named.Deliveries = tables.Leases.DeliveriesOf(job.Id);
        return named;
    }
}
