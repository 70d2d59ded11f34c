using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Scheduler;

/// <summary>Evicts finished jobs when their retention ends, or sooner if the queue is nearly full (<see cref="QueueMemory"/>).
/// </summary>
internal sealed class RetentionSweeper(
    ReplicatedJobs jobs, Proposer proposer, ClusterMonitor monitor, NodeOptions options, EntryClock clock, TimeProvider time)
    : ILeaderService
{
    /// <summary>This is so short that a bulk enqueue does not fill the rest of a small queue in between.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    private static readonly TimeSpan MinRetention = TimeSpan.FromMilliseconds(Limits.MinPulledRetentionMs);

    public async Task RunAsync(CancellationToken leading)
    {
        while (true)
        {
            // Use small commands, so that other proposals can interleave.
            while (jobs.Read(tables => FindEviction(tables, options, clock, monitor.Report)) is { } eviction)
            {
                await proposer.ProposeAsync([eviction], leading);
            }

            await Task.Delay(Interval, time, leading);
        }
    }

    /// <summary>Returns the next command that evicts jobs, or null if none is due.</summary>
    internal static Command? FindEviction(JobTables tables, NodeOptions options, EntryClock clock, Report? report)
    {
        Command? expiry = FindExpiry(tables, options, clock);
        if (expiry is not null || !QueueMemory.IsNearlyFull(tables.Bytes, report))
        {
            return expiry;
        }

        // Beside older voters, cancelled jobs stay for as long as pulled ones.
        if (tables.Queues.Cancelled.Count > 0 && report?.Totals?.Protocol >= LogProtocol.EarlyEviction)
        {
            return new Command { EvictCancelled = Limits.MaxJobsPerCommand };
        }

        return FindExpiry(tables, options with { Retention = MinRetention }, clock);
    }

    private static Command? FindExpiry(JobTables tables, NodeOptions options, EntryClock clock)
    {
        var expire = new Expire
        {
            FinishedBeforeMs = Cutoff(options.Retention),
            UnpulledBeforeMs = options.RetentionUnpulled == TimeSpan.Zero
                ? 0
                : tables.Deliveries.ClampToLeases(Cutoff(options.RetentionUnpulled), clock.NowMs(tables)),
            Max = Limits.MaxJobsPerCommand,
        };
        return tables.HasExpired(expire) ? new Command { Expire = expire } : null;

        long Cutoff(TimeSpan retention) => clock.SettledMs(tables, retention) - (long)retention.TotalMilliseconds;
    }
}
