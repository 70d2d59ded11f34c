using Google.Protobuf;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Legacy;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// How clients get results. A pull takes them out of the queue, a lease only holds them until they are acknowledged. Each call
/// has a key, under which it can be repeated.
/// </summary>
internal static class Deliveries
{
    /// <summary>Whether a pull of these batches would find anything now. If a lease has just ended, it should look.</summary>
    public static bool HasResults(this JobTables tables, UInt128[] batches, long nowMs)
    {
        bool hasResults = tables.Pulls.NextExpiry?.ExpiryMs <= nowMs;
        foreach (UInt128 batch in batches)
        {
            hasResults = hasResults || tables.HasResults(batch);
        }

        return hasResults;
    }

    public static bool HasResults(this JobTables tables, UInt128 batch)
    {
        (SequenceQueue? queue, JobState state) = tables.ResultQueueOf(batch);
        return queue?.TryNext(0, out _, out _, state, skipHidden: true) == true;
    }

    /// <summary>On the leader, resolves the key of a pull. Returns its outcome if it would change nothing, and so need not be
    /// logged; null for all other commands.</summary>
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
            // It repeats an answer with results.
            return null;
        }

        ulong emptyPull = existing?.EmptyPullId ?? 0;
        bool isFenced = existing is not null && emptyPull != pull.Again && (command.Lease is null || pull.IsOnce);
        return isFenced || (pull.MayForget && !tables.HasResults(LegacyKeys.BatchKeysOf(pull), nowMs))
            ? new Outcome { EmptyPull = emptyPull }
            : null;
    }

    /// <summary>
    /// Delivers results. A known key returns the same ones again, whatever the other fields say, and renews their lease. If that
    /// has ended, the key finds nothing, because the client would not expect other results. A pull that found nothing finds
    /// nothing again, because a late copy of it must not take results that nobody would see. Only a command that names the empty
    /// pull, and so was sent after its answer, looks again, and so does a lease. Without a lease, the results are taken at once.
    /// </summary>
    public static Outcome Deliver(this JobTables tables, Pull command, uint? leaseMs)
    {
        UInt128 key = command.Key.ToUInt128();
        long timeMs = tables.LastTimeMs + (leaseMs ?? 0);
        int pullSlot = tables.Pulls.Records.Find(key);
        ulong emptyPull = pullSlot < 0 ? 0 : tables.Pulls.Records[pullSlot].EmptyPullId;
        if (pullSlot >= 0 && (emptyPull == 0 || (leaseMs is null && command.Again != emptyPull)))
        {
            if (leaseMs is not null && tables.Pulls.Records[pullSlot].Kind == PullKind.Leased)
            {
                tables.Pulls.Renew(pullSlot, timeMs);
            }

            return tables.Replay(tables.Pulls.Records[pullSlot]);
        }

        ulong firstJob = (leaseMs is null ? tables.Pulled : tables.Leases.Active).Next;
        var outcome = new Outcome();
        foreach (int slot in tables.FindResults(command))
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
                Client = outcome.Jobs.Count == 0 ? default : tables.RecordConsumer(command.Client),
            });
            outcome.OwnEmptyPull = outcome.Jobs.Count == 0 ? tables.Pulls.Empty.Next : 0;
        }

        return outcome;
    }

    /// <summary>Takes results out of the queue, whoever holds them. The outcome has those that this command took.</summary>
    public static Outcome Acknowledge(this JobTables tables, Acknowledgement command)
    {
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
            int slot = tables.Jobs.Find(id.ToUInt128());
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
                Client = tables.RecordConsumer(command.Client),
            });
        }

        return outcome;
    }

    /// <summary>Ends the leases whose time is over. The next call continues if they are too many.</summary>
    /// <returns>False if there were none.</returns>
    public static bool ExpireLeases(this JobTables tables)
    {
        int budget = Limits.MaxJobsPerCommand;
        while (budget > 0 && tables.Pulls.NextExpiry is { } next && next.ExpiryMs <= tables.LastTimeMs)
        {
            budget -= tables.EndLease(tables.Pulls.Records.Find(next.Pull));
        }

        return budget < Limits.MaxJobsPerCommand;
    }

    /// <summary>Finds the record of a pull's key. A reusable key whose lease has ended is replaced by one derived from it, under
    /// which it can take other results.</summary>
    private static PullRecord? ResolveKey(this JobTables tables, Pull pull, long nowMs)
    {
        while (tables.Pulls.Records.Find(pull.Key.ToUInt128()) is >= 0 and int slot)
        {
            PullRecord existing = tables.Pulls.Records[slot];
            if (pull.IsOnce || existing.Kind == PullKind.Taken || (existing.Kind == PullKind.Leased && existing.TimeMs > nowMs))
            {
                return existing;
            }

            pull.Key = new StateHash(StateHash.ItemKind.Pull).Add(existing.Key).Add((ulong)existing.TimeMs).Finish().ToBytes();
        }

        return null;
    }

    /// <summary>The queue with the results of a batch, or of all jobs if the key is zero, and the state to look for.</summary>
    private static (SequenceQueue? Queue, JobState State) ResultQueueOf(this JobTables tables, UInt128 batch) =>
        batch == UInt128.Zero ? (tables.Completed, JobState.None) : (tables.Labels.FindBatch(batch)?.Jobs, JobState.Completed);

    /// <summary>Finds the results that a pull may have. The caller takes each before it asks for the next.</summary>
    private static IEnumerable<int> FindResults(this JobTables tables, Pull command)
    {
        (SequenceQueue? queue, JobState state) = tables.ResultQueueOf(command.BatchKey.ToUInt128());
        ulong cursor = queue is null ? 0 : command.Newest ? queue.End : queue.First;
        for (uint budget = command.Top;
            budget > 0 && queue?.TryStep(command.Newest, ref cursor, out int slot, state, skipHidden: true) == true;
            budget--)
        {
            yield return slot;
        }
    }

    private static void MarkPulled(this JobTables tables, int slot) =>
        tables.Transition(slot, tables.Jobs[slot] with { State = JobState.Pulled });

    /// <summary>Remembers the name of a client that gets results.</summary>
    /// <returns>Its <see cref="PullRecord.Client"/>.</returns>
    private static ushort RecordConsumer(this JobTables tables, ClientName? client)
    {
        // Earlier versions do not read it, so it must never stop a node.
        if (client is not { Client: < Limits.MaxClients })
        {
            return 0;
        }

        tables.Consumers.Add((int)client.Client, client.Name);
        return (ushort)(client.Client + 1);
    }

    /// <summary>The results that a pull has, or still holds.</summary>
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
        named.Name = tables.FindLabel(job.Id).Name;
        named.Deliveries = tables.Leases.DeliveriesOf(job.Id);
        return named;
    }
}
