using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Scheduler;

/// <summary>Expires jobs whose retention period has passed.</summary>
internal sealed class RetentionSweeper(
    ReplicatedJobs jobs, Proposer proposer, NodeOptions options, EntryClock clock, TimeProvider time) : ILeaderService
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    public async Task RunAsync(CancellationToken leading)
    {
        for (; ; await Task.Delay(Interval, time, leading))
        {
            // Use small commands, so that other proposals can interleave.
            while (jobs.Read(tables => FindExpired(tables, options, clock)) is { } expire)
            {
                await proposer.ProposeAsync([new Command { Expire = expire }], leading);
            }
        }
    }

    internal static Expire? FindExpired(JobTables tables, NodeOptions options, EntryClock clock)
    {
        var expire = new Expire
        {
            FinishedBeforeMs = Cutoff(options.Retention),
            UnpulledBeforeMs = options.RetentionUnpulled == TimeSpan.Zero
                ? 0
                : tables.Deliveries.ClampToLeases(Cutoff(options.RetentionUnpulled), clock.NowMs(tables)),
            Max = Limits.MaxJobsPerCommand,
        };
        return tables.HasExpired(expire) ? expire : null;

        long Cutoff(TimeSpan retention) => clock.SettledMs(tables, retention) - (long)retention.TotalMilliseconds;
    }
}
