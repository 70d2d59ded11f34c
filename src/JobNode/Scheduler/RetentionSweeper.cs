using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;
using JobNode.Settings;

namespace JobNode.Scheduler;

/// <summary>Evicts finished jobs when their retention ends, or sooner if the queue is nearly full
/// (<see cref="AdmissionControl"/>).</summary>
internal sealed class RetentionSweeper(
    ReplicatedJobs jobs,
    FrozenStates frozen,
    Proposer proposer,
    AdmissionControl admission,
    EvictionNotices notices,
    EffectiveSettings settings,
    VoterSet voters,
    EntryClock clock,
    TimeProvider time) : ILeaderService
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    private readonly LongResults _longResults = new();

    public async Task RunAsync(CancellationToken leading)
    {
        admission.OnElected();
        while (true)
        {
            // Use small commands, so that other proposals can interleave.
            if (!await TryEvictAsync(leading))
            {
                await Task.Delay(Interval, time, leading);
            }
        }
    }

    /// <summary>Returns when a job's retention ends, in Unix ms, or null if it has not begun or never ends.</summary>
    public static long? FindExpiryMs(JobTables tables, in JobRecord job, NodeOptions options) => job.State switch
    {
        JobState.Pulled when job.IsLong && options.KeepsLongJobs => null,
        JobState.Pulled => tables.Deliveries.FindPull(job)?.TimeMs + Retention.History.ToMs(options),
        JobState.Cancelled when job.IsLongCancelledChain && options.KeepsLongJobs => null,
        JobState.Cancelled => job.FinishedMs + Retention.History.ToMs(options),
        JobState.Completed => job.FinishedMs + Retention.Unpulled.ToMs(options),
        _ => null,
    };

    /// <summary>Counts the jobs for which a retention would have ended, if these options were in effect for all jobs.</summary>
    public int CountExpired(Retention retention, NodeOptions options) => jobs.Read(tables =>
    {
        long nowMs = clock.NowMs(tables);
        NodeOptions forAll = options with { KeepsLongJobs = false };
        bool HasExpired(int slot) => FindExpiryMs(tables, tables.Jobs[slot], forAll) <= nowMs;
        return retention.States.Sum(state => tables.Queues.QueueOf(state).CountWhile(HasExpired));
    });

    /// <summary>Returns the next command that evicts jobs whose retention has ended, or null if there are none.</summary>
    internal static Command? FindExpiry(
        JobTables tables, NodeOptions options, EntryClock clock, LongResults longResults, uint protocol)
    {
        var expire = new Expire
        {
            FinishedBeforeMs = Cutoff(options.Retention),
            UnpulledBeforeMs = options.RetentionUnpulled == TimeSpan.Zero
                ? 0
                : tables.Deliveries.ClampToLeases(Cutoff(options.RetentionUnpulled), clock.NowMs(tables)),
            Max = Limits.MaxJobsPerCommand,
        };
        if (options.KeepsLongJobs)
        {
            return longResults.Spare(tables, expire, protocol);
        }

        return tables.HasExpired(expire) ? new Command { Expire = expire } : null;

        long Cutoff(TimeSpan retention) => clock.SettledMs(tables, retention) - (long)retention.TotalMilliseconds;
    }

    private async Task<bool> TryEvictAsync(CancellationToken leading)
    {
        // A snapshot keeps a copy of every evicted job. If that used up its allowance, clients would wait.
        if (jobs.Read(_ => frozen.IsBehind))
        {
            return false;
        }

        if (settings.Resolved is { } options
            && jobs.Read(tables => FindExpiry(tables, options, clock, _longResults, voters.Protocol)) is { } expiry)
        {
            await proposer.ProposeAsync([expiry], leading);
            return true;
        }

        if (jobs.Read(admission.FindEviction) is not { } eviction)
        {
            return false;
        }

        await proposer.ProposeAsync([eviction.Command], leading);
        notices.OnEvicted(eviction.Reason);
        return true;
    }
}
