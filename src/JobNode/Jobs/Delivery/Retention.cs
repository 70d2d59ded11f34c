using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>Eviction of finished jobs.</summary>
internal static class Retention
{
    /// <summary>
    /// Evicts expired jobs in this order: pulled jobs (each pull's record after its last job), cancelled jobs, unpulled results.
    /// </summary>
    public static Outcome Expire(this JobTables tables, Expire command)
    {
        Invariant.That(command.Max is >= 1 and <= Limits.MaxJobsPerCommand, "an expiry is within its limit");
        int budget = (int)command.Max;
        while (budget > 0
            && tables.Pulls.NonEmpty.TryNext(0, out _, out int slot)
            && tables.Pulls.Records[slot].TimeMs < command.FinishedBeforeMs)
        {
            ulong end = tables.Pulls.Records[slot].EndJob;
            for (; budget > 0 && tables.Pulled.TryNext(0, out ulong sequence, out int job) && sequence < end; budget--)
            {
                tables.Evict(job);
            }

            if (budget > 0)
            {
                tables.Pulls.Remove(slot);
                budget--;
            }
        }

        budget = tables.ExpireFront(tables.Cancelled, command.FinishedBeforeMs, budget);
        tables.ExpireFront(tables.Completed, command.UnpulledBeforeMs, budget);
        return new Outcome();
    }

    public static bool HasExpired(this JobTables tables, Expire expire) =>
        (tables.Pulls.NonEmpty.TryNext(0, out _, out int pull)
            && tables.Pulls.Records[pull].TimeMs < expire.FinishedBeforeMs)
        || (tables.Cancelled.TryNext(0, out _, out int slot)
            && tables.Jobs[slot].FinishedMs < expire.FinishedBeforeMs)
        || (tables.Completed.TryNext(0, out _, out slot)
            && tables.Jobs[slot].FinishedMs < expire.UnpulledBeforeMs);

    /// <summary>
    /// Lowers the cutoff for unpulled results so that it stops at the first result under a live lease. An Expire command evicts
    /// in queue order, so later results must wait for that lease to end. Leases are ended lazily by pulls, so the expiry time is
    /// checked here.
    /// </summary>
    public static long ClampToLeases(this JobTables tables, long beforeMs, long nowMs)
    {
        // One command cannot reach a lease that is further back.
        int budget = Limits.MaxJobsPerCommand;
        for (ulong cursor = 0; tables.Completed.TryNext(cursor, out cursor, out int slot, SequenceQueue.Hidden); cursor++)
        {
            ref readonly JobRecord job = ref tables.Jobs[slot];
            if (job.FinishedMs >= beforeMs || budget-- == 0)
            {
                break;
            }

            ulong sequence = tables.Leases.Records[tables.Leases.Records.Find(job.Id)].Sequence - 1;
            if (tables.Pulls.Records[tables.Pulls.FindByLease(sequence)].TimeMs > nowMs)
            {
                return job.FinishedMs;
            }
        }

        return beforeMs;
    }

    /// <summary>Frees capacity before retention ends by evicting a cancelled job or, failing that, some pulled jobs.</summary>
    /// <returns>False if nothing could be evicted.</returns>
    public static bool TryEvictEarly(this JobTables tables)
    {
        if (tables.Cancelled.TryNext(0, out _, out int cancelled))
        {
            tables.Evict(cancelled);
            return true;
        }

        int before = tables.Jobs.Count;
        tables.Expire(new Expire { FinishedBeforeMs = tables.LastTimeMs - Limits.MinPulledRetentionMs, Max = 100 });
        return tables.Jobs.Count < before;
    }

    public static bool CanEvictEarly(this JobTables tables) => tables.Cancelled.Count > 0
        || tables.HasExpired(new Expire { FinishedBeforeMs = tables.LastTimeMs - Limits.MinPulledRetentionMs });

    /// <summary>Drops the oldest empty pulls that <see cref="Limits.MaxRecentEmptyPulls"/> no longer protects.</summary>
    public static void TrimEmptyPulls(this JobTables tables)
    {
        Pulls pulls = tables.Pulls;
        int excess = Math.Min(pulls.Empty.Count - Limits.MaxEmptyPulls, Limits.MaxJobsPerCommand);
        for (; excess > 0 && pulls.Empty.TryNext(0, out _, out int slot)
            && pulls.Records[slot].TimeMs < tables.LastTimeMs - Limits.MinPulledRetentionMs; excess--)
        {
            pulls.Remove(slot);
        }
    }

    private static int ExpireFront(this JobTables tables, SequenceQueue queue, long beforeMs, int budget)
    {
        for (; budget > 0 && queue.TryNext(0, out _, out int slot) && tables.Jobs[slot].FinishedMs < beforeMs; budget--)
        {
            tables.Evict(slot);
        }

        return budget;
    }
}
