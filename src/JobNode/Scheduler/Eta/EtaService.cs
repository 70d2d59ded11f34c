using JobNode.Jobs;
using JobNode.Raft;

namespace JobNode.Scheduler.Eta;

/// <summary>
/// Refreshes the leader's <see cref="EtaSnapshot"/> in the background. It reads the jobs in small batches and throttles itself to
/// a small fraction of a core.
/// </summary>
internal sealed partial class EtaService(
    ReplicatedJobs jobs, SchedulerService scheduler, TimeProvider time, ILogger<EtaService> logger) : ILeaderService
{
    /// <summary>Seconds of idle time per second of work, which limits the service to 3% of a core.</summary>
    private const double IdleFactor = 30;

    /// <summary>A queue is steady while its length changes by at most this fraction.</summary>
    private const double SteadyFraction = 0.05;

    private static readonly TimeSpan MinInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SteadyInterval = TimeSpan.FromSeconds(30);

    /// <summary>The delay between batches, which lets other threads take the state lock.</summary>
    private static readonly TimeSpan YieldDelay = TimeSpan.FromMilliseconds(1);

    private readonly JobOverhead _overhead = new();

    /// <summary>Whether the estimate of a job, batch or client has been read since the last refresh.</summary>
    private volatile bool _isWatched;

    /// <summary>Estimates when a pending job starts and ends, in seconds from now.</summary>
    public JobEta OfJob(in JobRecord job) => Consult()?.OfJob(job, Now) ?? JobEta.Unknown;

    /// <summary>Estimates the seconds until a batch, or one client's part of it, completes.</summary>
    public double? OfBatch(UInt128 key, int? clientNumber) =>
        (Consult()?.OfBatch(key, Now, clientNumber) ?? JobEta.Unknown).SecondsToEnd;

    /// <summary>Estimates the seconds until all of a client's jobs complete.</summary>
    public double? OfClient(int clientNumber) => (Consult()?.OfClient(clientNumber, Now) ?? JobEta.Unknown).SecondsToEnd;

    public async Task RunAsync(CancellationToken leading)
    {
        try
        {
            while (true)
            {
                Load load = await scheduler.QueryAsync(Load.Of, leading);
                TimeSpan work = TimeSpan.Zero;
                try
                {
                    work = await RefreshAsync(leading);
                }
                catch (Exception error) when (error is not OperationCanceledException)
                {
                    // ETAs are not essential, so a failure must not stop the leader.
                    scheduler.Eta = null;
                    LogFailed(logger, error);
                }

                await IdleAsync(work * IdleFactor, load, leading);
            }
        }
        finally
        {
            scheduler.Eta = null;
        }
    }

    private TimeSpan Now => time.GetElapsedTime(0);

    /// <returns>The time spent computing, excluding delays.</returns>
    private async Task<TimeSpan> RefreshAsync(CancellationToken leading)
    {
        TimeSpan work = TimeSpan.Zero;
        if (jobs.Read(tables => tables.Queues.Pending.Count) == 0
            || await scheduler.QueryAsync(ReadDispatcher, leading) is not { } state)
        {
            scheduler.Eta = null;
            return TimeSpan.Zero;
        }

        EtaSnapshot? last = scheduler.Eta;
        TimeSpan now = Now;
        ulong finished = jobs.Read(tables => tables.Queues.Completed.Next);
        var backlog = new Backlog(state.LongJobs);
        while (Measure(() => jobs.Read(backlog.Read)))
        {
            await Task.Delay(YieldDelay, time, leading);
        }

        EtaSnapshot snapshot = Measure(() => EtaSnapshot.Create(state, backlog, now, last, _overhead.Seconds));
        while (Measure(() => jobs.Read(snapshot.ReadBatches)))
        {
            await Task.Delay(YieldDelay, time, leading);
        }

        scheduler.Eta = snapshot;
        _overhead.Update(now, finished, snapshot.ShortJobsPerSecond);
        return work;

        DispatcherSnapshot ReadDispatcher(Dispatcher dispatcher) => Measure(() => DispatcherSnapshot.Of(dispatcher));

        T Measure<T>(Func<T> part)
        {
            long startedAt = time.GetTimestamp();
            T result = part();
            work += time.GetElapsedTime(startedAt);
            return result;
        }
    }

    private EtaSnapshot? Consult()
    {
        _isWatched = true;
        return scheduler.Eta;
    }

    /// <summary>
    /// Waits out the idle time, but returns early if the number of available runners changes. A large cluster waits longer while
    /// its queue is steady and only the estimate for all of it is read.
    /// </summary>
    private async Task IdleAsync(TimeSpan idle, Load before, CancellationToken leading)
    {
        TimeSpan begin = Now;
        _isWatched = false;
        while (true)
        {
            await Task.Delay(MinInterval, time, leading);
            Load load = await scheduler.QueryAsync(Load.Of, leading);
            bool isSteady = Math.Abs(load.Jobs - before.Jobs) <= SteadyFraction * before.Jobs;
            bool canWait = load.IsLarge && isSteady && !_isWatched && Now - begin < SteadyInterval;
            if (load.Nodes != before.Nodes || (Now - begin >= idle && !canWait))
            {
                return;
            }
        }
    }

    [LoggerMessage(1, LogLevel.Error, "Failed to compute ETAs", EventName = "LogFailed")]
    private static partial void LogFailed(ILogger logger, Exception error);

    private readonly record struct Load(int Nodes, int Jobs, bool IsLarge)
    {
        public static Load Of(Dispatcher dispatcher) =>
            new(dispatcher.Runners.Count(runner => runner.AcceptsJobs), dispatcher.Jobs.Runnable, dispatcher.Pacing.IsBatching);
    }
}
