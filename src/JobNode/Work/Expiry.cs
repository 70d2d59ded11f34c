using JobNode.Cluster;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Work;

/// <summary>Lets the cluster forget jobs whose retention is over.</summary>
internal sealed class Expiry(ReplicatedJobs jobs, Proposer proposer, NodeOptions options, EntryClock clock, TimeProvider time)
{
    /// <summary>The time of an idle log may lag behind the calendar by this much.</summary>
    private const long LagMsMax = 60_000;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    public async Task ForgetAsync(CancellationToken leading)
    {
        for (; ; await Task.Delay(Interval, time, leading))
        {
            if (jobs.Read(tables => tables.Jobs.Count > 0 && clock.CalendarMs - clock.NowMs(tables) > LagMsMax))
            {
                // Forgets nothing, but its entry catches up with the calendar, for example after a night without power.
                await proposer.ProposeAsync([new Command { Expire = new Expire { Max = 1 } }], leading);
            }

            // In small commands, so that others can get in between.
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
                : tables.KeepHeld(Cutoff(options.RetentionUnpulled), clock.NowMs(tables)),
            Max = Limits.PullTopMax,
        };
        return tables.HasExpired(expire) ? expire : null;

        long Cutoff(TimeSpan retention) => clock.SettledMs(tables, retention) - (long)retention.TotalMilliseconds;
    }
}
