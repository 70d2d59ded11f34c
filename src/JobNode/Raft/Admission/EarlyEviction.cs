using JobNode.Jobs;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Raft.Admission;

/// <summary>
/// Chooses the history, the pulled and cancelled jobs, that is evicted before its retention ends. It is called under the state
/// lock.
/// </summary>
internal sealed class EarlyEviction(EntryClock clock)
{
    private static readonly TimeSpan MinAge = TimeSpan.FromMilliseconds(Limits.MinPulledRetentionMs);

    private readonly LongResults _longResults = new();

    /// <summary>
    /// Where the search for cancelled jobs to bury (replace with tombstones) resumes. Those before this sequence number must stay
    /// (<see cref="JobTables.MayBury"/>).
    /// </summary>
    private ulong _firstToBury;

    /// <summary>What an evicted job frees at least, even if it leaves a tombstone.</summary>
    public static long MinJobBytes => Table<JobRecord>.ItemBytes + Table<KeyRecord>.ItemBytes - Table<Tombstone>.ItemBytes;

    /// <summary>
    /// Returns a command that evicts the oldest history but for long results and chains, if that is too old for a retry to need
    /// it.
    /// </summary>
    public Command? FindOld(JobTables tables, long bytes, uint protocol) =>
        FindExpiry(tables, bytes, sparesLong: true) is { } expire ? _longResults.Spare(tables, expire, protocol) : null;

    /// <summary>
    /// Like <see cref="FindOld"/>, but resorts to recent cancellations, and last to long results and chains. This is for a job
    /// that needs room.
    /// </summary>
    public Command? FindAny(JobTables tables, long bytes, uint protocol)
    {
        if ((FindOld(tables, bytes, protocol) ?? FindCancelled(tables, bytes, protocol)) is { } command)
        {
            return command;
        }

        return FindExpiry(tables, bytes, sparesLong: false) is { } expire ? new Command { Expire = expire } : null;
    }

    /// <summary>
    /// Returns a command that evicts the oldest cancelled jobs but for long chains, however recent, and keeps their keys. Keys
    /// that no retry needs any longer go first.
    /// </summary>
    /// <param name="tables">The state.</param>
    /// <param name="bytes">How much to free. That may take several commands.</param>
    /// <param name="protocol">The log protocol that all voters support. An older command may reach a long chain too.</param>
    public Command? FindCancelled(JobTables tables, long bytes, uint protocol)
    {
        if (tables.Jobs.Tombstones.OldestMs < OldEnoughMs(tables))
        {
            uint max = (uint)Math.Min(Limits.MaxJobsPerCommand, 1 + (bytes / Table<Tombstone>.ItemBytes));
            return new Command { ExpireTombstones = new Expire { FinishedBeforeMs = OldEnoughMs(tables), Max = max } };
        }

        SequenceQueue cancelled = tables.Queues.Cancelled;
        int left = Limits.MaxJobsPerCommand;
        while (cancelled.TryNext(_firstToBury, out ulong sequence, out int slot, skipHidden: true))
        {
            // When the search reaches its bound, return a command even if this job cannot be buried. Null would mean that nothing
            // can be evicted, but later jobs may qualify, and the next call resumes here.
            if (tables.MayBury(slot) || left == 0)
            {
                // The command may be applied after another eviction, so any later chain is within its reach.
                bool sparesChains = protocol >= LogProtocol.CancelledChains && tables.Queues.TryFindLongChain(sequence, out _);
                var bury = new Bury { First = sequence, Max = CountToFree(tables, cancelled, sequence, bytes, sparesChains) };
                return sparesChains ? new Command { BurySparingChains = bury } : new Command { Bury = bury };
            }

            _firstToBury = sequence + 1;
            left--;
        }

        return null;
    }

    private Expire? FindExpiry(JobTables tables, long bytes, bool sparesLong)
    {
        PullRecord? oldestPull = sparesLong ? _longResults.FindOldestOtherPull(tables) : tables.Deliveries.Pulls.Oldest;
        long? oldestCancellationMs = sparesLong ? tables.OldestShortCancellationMs : tables.OldestCancellationMs;
        long?[] oldestOfEachKind = [oldestPull?.TimeMs, oldestCancellationMs, tables.Jobs.Tombstones.OldestMs];
        long oldEnoughMs = OldEnoughMs(tables);
        if (oldestOfEachKind.Min() is not { } oldestMs || oldestMs >= oldEnoughMs)
        {
            return null;
        }

        // Limit the command to the oldest hundredth of the eligible time span. It evicts one kind of record after the other, so
        // with a later cutoff it would take recent records of one kind before older ones of the next.
        long beforeMs = Math.Min(oldEnoughMs, oldestMs + Math.Max(1_000, (oldEnoughMs - oldestMs) / 100));
        uint max = Math.Min(
            CountToFree(tables, tables.Queues.Pulled, oldestPull?.FirstJob ?? 0, bytes, sparesChains: false),
            CountToFree(tables, tables.Queues.Cancelled, first: 0, bytes, sparesChains: sparesLong));
        return new Expire { FinishedBeforeMs = beforeMs, Max = max };
    }

    /// <summary>No retry needs what was pulled or cancelled before this time.</summary>
    private long OldEnoughMs(JobTables tables) => clock.SettledMs(tables, MinAge) - Limits.MinPulledRetentionMs;

    /// <summary>How many jobs of a queue free this much. One with a proof can be as large as a thousand others.</summary>
    private static uint CountToFree(JobTables tables, SequenceQueue queue, ulong first, long bytes, bool sparesChains)
    {
        uint count = 0;
        while (bytes > 0 && count < Limits.MaxJobsPerCommand)
        {
            // Keep counting past the end of the queue, at the minimum size per record, because the eviction command goes on with
            // other kinds of record.
            bool isJob = queue.TryStep(isBackward: false, ref first, out int slot, JobState.None, skipHidden: sparesChains);
            int points = isJob ? tables.Jobs[slot].Weight - 1 : 0;
            bytes -= MinJobBytes + (points * Table<ProofPoint>.ItemBytes);
            count++;
        }

        return count;
    }
}
