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
        bool hasResults = tables.Pulls.NextEnd?.EndMs <= nowMs;
        foreach (UInt128 batch in batches)
        {
            hasResults = hasResults || tables.HasResults(batch);
        }

        return hasResults;
    }

    public static bool HasResults(this JobTables tables, UInt128 batch)
    {
        (SequenceQueue? queue, JobState state) = tables.QueueOfResults(batch);
        return queue?.TryNext(0, out _, out _, state, isFree: true) == true;
    }

    /// <summary>On the leader, resolves the key of a pull. Returns its outcome if it would change nothing, and so need not be
    /// logged; null for all other commands.</summary>
    public static Outcome? AnswerIdle(this JobTables tables, Command command, long nowMs)
    {
        if (OldForms.Has(command))
        {
            OldForms.ChooseKey(tables, command);
        }

        if ((command.Pull ?? command.Lease?.Pull) is not { } pull)
        {
            return null;
        }

        PullRecord? known = tables.ResolveKey(pull, nowMs);
        if (known is { } record && (record.Kind == PullKind.Ended || !PullAge.Admit(command, record, nowMs)))
        {
            return new Outcome { IsOver = true };
        }

        if (known is { EmptyNumber: 0 })
        {
            // It repeats an answer with results.
            return null;
        }

        ulong emptyPull = known?.EmptyNumber ?? 0;
        bool isFenced = known is not null && emptyPull != pull.Again && (command.Lease is null || pull.IsOnce);
        return isFenced || (pull.MayForget && !tables.HasResults(OldForms.BatchesOf(pull), nowMs))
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
        int known = tables.Pulls.Records.Find(key);
        ulong emptyPull = known < 0 ? 0 : tables.Pulls.Records[known].EmptyNumber;
        if (known >= 0 && (emptyPull == 0 || (leaseMs is null && command.Again != emptyPull)))
        {
            if (leaseMs is not null && tables.Pulls.Records[known].Kind == PullKind.Leased)
            {
                tables.Pulls.Renew(known, timeMs);
            }

            return tables.Repeat(tables.Pulls.Records[known]);
        }

        ulong firstJob = (leaseMs is null ? tables.Pulled : tables.Leases.Held).Next;
        var outcome = new Outcome();
        foreach (int slot in tables.FindResults(command))
        {
            if (leaseMs is null)
            {
                tables.Take(slot);
            }
            else
            {
                tables.Hold(slot);
            }

            outcome.Jobs.Add(tables.ToNamedJob(tables.Jobs[slot]));
        }

        if (leaseMs is null || outcome.Jobs.Count > 0)
        {
            if (known >= 0)
            {
                tables.Pulls.Forget(known);
            }

            tables.Pulls.Add(new PullRecord
            {
                Key = key,
                TimeMs = timeMs,
                FirstJob = firstJob,
                Jobs = (uint)outcome.Jobs.Count,
                Kind = leaseMs is null ? PullKind.Taken : PullKind.Leased,
                Client = outcome.Jobs.Count == 0 ? default : tables.NoteConsumer(command.Client),
            });
            outcome.OwnEmptyPull = outcome.Jobs.Count == 0 ? tables.Pulls.Empty.Next : 0;
        }

        return outcome;
    }

    /// <summary>Takes results out of the queue, whoever holds them. The outcome has those that this command took.</summary>
    public static Outcome Acknowledge(this JobTables tables, Acknowledgement command)
    {
        Invariant.That(command.Jobs.Count is >= 1 and <= Limits.PullTopMax, "an acknowledgement is within its limit");
        UInt128 key = command.Key.ToUInt128();
        Invariant.That(key != UInt128.Zero, "an acknowledgement has a key");
        int known = tables.Pulls.Records.Find(key);
        if (known >= 0)
        {
            return tables.Repeat(tables.Pulls.Records[known]);
        }

        ulong firstJob = tables.Pulled.Next;
        var outcome = new Outcome();
        foreach (ByteString id in command.Jobs)
        {
            int slot = tables.Jobs.Find(id.ToUInt128());
            if (slot >= 0 && tables.Jobs[slot].State == JobState.Completed)
            {
                tables.Take(slot);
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
                Jobs = (uint)outcome.Jobs.Count,
                Client = tables.NoteConsumer(command.Client),
            });
        }

        return outcome;
    }

    /// <summary>Ends the leases whose time is over. The next call continues if they are too many.</summary>
    /// <returns>False if there were none.</returns>
    public static bool EndLeases(this JobTables tables)
    {
        int left = Limits.PullTopMax;
        while (left > 0 && tables.Pulls.NextEnd is { } next && next.EndMs <= tables.LastTimeMs)
        {
            left -= tables.EndLease(tables.Pulls.Records.Find(next.Pull));
        }

        return left < Limits.PullTopMax;
    }

    /// <summary>Finds the record of a pull's key. A reusable key whose lease has ended is replaced by one derived from it, under
    /// which it can take other results.</summary>
    private static PullRecord? ResolveKey(this JobTables tables, Pull pull, long nowMs)
    {
        while (tables.Pulls.Records.Find(pull.Key.ToUInt128()) is >= 0 and int slot)
        {
            PullRecord known = tables.Pulls.Records[slot];
            if (pull.IsOnce || known.Kind == PullKind.Taken || (known.Kind == PullKind.Leased && known.TimeMs > nowMs))
            {
                return known;
            }

            pull.Key = new StateHash(StateHash.ItemKind.Pull).Add(known.Key).Add((ulong)known.TimeMs).Finish().ToBytes();
        }

        return null;
    }

    /// <summary>The queue with the results of a batch, or of all jobs if the key is zero, and the state to look for.</summary>
    private static (SequenceQueue? Queue, JobState State) QueueOfResults(this JobTables tables, UInt128 batch) =>
        batch == UInt128.Zero ? (tables.Completed, JobState.None) : (tables.Labels.FindBatch(batch)?.Jobs, JobState.Completed);

    /// <summary>Finds the results that a pull may have. The caller takes each before it asks for the next.</summary>
    private static IEnumerable<int> FindResults(this JobTables tables, Pull command)
    {
        (SequenceQueue? queue, JobState state) = tables.QueueOfResults(command.BatchKey.ToUInt128());
        ulong at = queue is null ? 0 : command.Newest ? queue.End : queue.First;
        for (uint left = command.Top;
            left > 0 && queue?.TryStep(command.Newest, ref at, out int slot, state, isFree: true) == true;
            left--)
        {
            yield return slot;
        }
    }

    private static void Take(this JobTables tables, int slot) =>
        tables.Move(slot, tables.Jobs[slot] with { State = JobState.Pulled });

    /// <summary>Remembers the name of a client that gets results.</summary>
    /// <returns>Its <see cref="PullRecord.Client"/>.</returns>
    private static ushort NoteConsumer(this JobTables tables, ClientName? client)
    {
        // Earlier versions do not read it, so it must never stop a node.
        if (client is not { Client: < Limits.ClientsMax })
        {
            return 0;
        }

        tables.Consumers.Add((int)client.Client, client.Name);
        return (ushort)(client.Client + 1);
    }

    /// <summary>The results that a pull has, or still holds.</summary>
    private static Outcome Repeat(this JobTables tables, in PullRecord pull)
    {
        var outcome = new Outcome { EmptyPull = pull.EmptyNumber };
        SequenceQueue queue = pull.Kind == PullKind.Leased ? tables.Leases.Held : tables.Pulled;
        for (ulong place = pull.FirstJob; place < pull.EndJob; place++)
        {
            if (queue.SlotAt(place) is >= 0 and int slot)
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
