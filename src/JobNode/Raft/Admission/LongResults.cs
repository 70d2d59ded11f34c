using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Raft.Admission;

/// <summary>
/// Keeps an expiry away from the pulled jobs that are long, and from long cancelled chains. The command that spares chains rules
/// out a rollback, so it is used only if the other would evict one.
/// </summary>
/// <remarks>It is called under the state lock.</remarks>
internal sealed class LongResults
{
    /// <summary>The pulls before this sequence number have only long jobs left. No pull ever gains a job.</summary>
    private ulong _firstPull;

    /// <summary>Returns the oldest pull that may have something else than long jobs; null if there is none.</summary>
    public PullRecord? FindOldestOtherPull(JobTables tables)
    {
        Pulls pulls = tables.Deliveries.Pulls;
        int visited = 0;
        while (pulls.NonEmpty.TryNext(_firstPull, out ulong sequence, out int pullSlot))
        {
            PullRecord pull = pulls.Records[pullSlot];
            int longJobs = tables.Deliveries.FindPulledBy(pull).TakeWhile(slot => tables.Jobs[slot].IsLong).Count();
            bool hasOnlyLongJobs = longJobs > 0 && !tables.Deliveries.FindPulledBy(pull).Skip(longJobs).Any();

            // If the search reaches its bound, the next call resumes here.
            if (!hasOnlyLongJobs || visited >= Limits.MaxJobsPerCommand)
            {
                return pull;
            }

            visited += longJobs;
            _firstPull = sequence + 1;
        }

        return null;
    }

    /// <summary>Returns a command for an expiry that spares the long jobs, or null if it would evict nothing.</summary>
    /// <param name="tables">The state.</param>
    /// <param name="expire">The cutoffs.</param>
    /// <param name="protocol">The log protocol that all voters support. If it lacks the newer command, the expiry stops before
    /// the first long chain, and all later history stays with it.</param>
    public Command? Spare(JobTables tables, Expire expire, uint protocol)
    {
        long cutoffMs = expire.FinishedBeforeMs;
        if (!tables.Queues.TryFindLongChain(first: 0, out int chain) || tables.Jobs[chain].FinishedMs >= cutoffMs)
        {
            return SparePulled(tables, expire);
        }

        Command? older = SparePulled(tables, new Expire(expire) { FinishedBeforeMs = tables.Jobs[chain].FinishedMs });
        if (older is not null || protocol < LogProtocol.CancelledChains)
        {
            return older;
        }

        bool isDue = FindOldestOtherPull(tables)?.TimeMs < cutoffMs
            || tables.OldestShortCancellationMs < cutoffMs
            || tables.Jobs.Tombstones.OldestMs < cutoffMs;
        return isDue ? new Command { ExpireSparingChains = new ExpireShort { Expire = expire, FirstPull = _firstPull } } : null;
    }

    private Command? SparePulled(JobTables tables, Expire expire)
    {
        bool isDue = FindOldestOtherPull(tables)?.TimeMs < expire.FinishedBeforeMs || tables.HasExpiredOthersThanPulled(expire);
        return isDue ? new Command { ExpireShort = new ExpireShort { Expire = expire, FirstPull = _firstPull } } : null;
    }
}
