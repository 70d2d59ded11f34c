using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Raft;

/// <summary>
/// Chooses the history, the pulled and cancelled jobs, that gives way before its retention ends. It is called under the state
/// lock.
/// </summary>
internal sealed class EarlyEviction(EntryClock clock)
{
    private static readonly TimeSpan MinAge = TimeSpan.FromMilliseconds(Limits.MinPulledRetentionMs);

    /// <summary>The cancelled jobs before this sequence number must stay (<see cref="JobTables.MayBury"/>).</summary>
    private ulong _firstToBury;

    /// <summary>Returns a command that evicts the oldest history, if that is too old for a retry to need it.</summary>
    public Command? FindOld(JobTables tables, long maxJobs)
    {
        long?[] oldestOfEachKind = [tables.OldestPullMs, tables.OldestCancellationMs, tables.Jobs.Tombstones.OldestMs];
        long oldEnoughMs = clock.SettledMs(tables, MinAge) - Limits.MinPulledRetentionMs;
        if (oldestOfEachKind.Min() is not { } oldestMs || oldestMs >= oldEnoughMs)
        {
            return null;
        }

        // A command evicts one kind after the other, so it covers only the oldest hundredth of the time.
        long beforeMs = Math.Min(oldEnoughMs, oldestMs + Math.Max(1_000, (oldEnoughMs - oldestMs) / 100));
        return new Command { Expire = new Expire { FinishedBeforeMs = beforeMs, Max = ToMax(maxJobs) } };
    }

    /// <summary>Like <see cref="FindOld"/>, but resorts to recent cancellations. This is for a job that needs room.</summary>
    /// <param name="tables">The state.</param>
    /// <param name="maxJobs">How many jobs to evict at most.</param>
    /// <param name="protocol">That of the voters. Beside older ones, cancelled jobs stay for as long as pulled ones.</param>
    public Command? FindAny(JobTables tables, long maxJobs, uint protocol)
    {
        Command? old = FindOld(tables, maxJobs);
        if (old is not null || protocol < LogProtocol.Tombstones)
        {
            return old;
        }

        for (int left = Limits.MaxJobsPerCommand; left > 0; left--)
        {
            if (!tables.Queues.Cancelled.TryNext(_firstToBury, out ulong sequence, out int slot))
            {
                break;
            }

            if (tables.MayBury(slot))
            {
                return new Command { Bury = new Bury { First = sequence, Max = ToMax(maxJobs) } };
            }

            _firstToBury = sequence + 1;
        }

        return null;
    }

    private static uint ToMax(long jobs) => (uint)Math.Clamp(jobs, 1, Limits.MaxJobsPerCommand);
}
