using JobNode.Jobs;
using JobNode.Raft;
using JobNode.Raft.Applying;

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

    /// <summary>The factor after a change that may make the estimates wrong by weeks, such as a cancellation.</summary>
    private const double IdleFactorAfterChange = 4;

    private static readonly TimeSpan MinInterval = TimeSpan.FromSeconds(1);

    /// <summary>The delay between batches, which lets other threads take the state lock.</summary>
    private static readonly TimeSpan YieldDelay = TimeSpan.FromMilliseconds(1);

    private readonly JobOverhead _overhead = new();

    /// <summary>Estimates when a pending job starts and ends, in seconds from now.</summary>
    public JobEta OfJob(in JobRecord job) => scheduler.Eta?.OfJob(job, Now) ?? JobEta.Unknown;

    /// <summary>Estimates the seconds until a batch, or one client's part of it, completes.</summary>
    public double? OfBatch(UInt128 key, int? clientNumber) =>
        (scheduler.Eta?.OfBatch(key, Now, clientNumber) ?? JobEta.Unknown).SecondsToEnd;

    /// <summary>Estimates the seconds until all of a client's jobs complete.</summary>
    public double? OfClient(int clientNumber) =>
        (scheduler.Eta?.OfClient(clientNumber, Now) ?? JobEta.Unknown).SecondsToEnd;

    public async Task RunAsync(CancellationToken leading)
    {
        try
        {
            while (true)
            {
                Premises premises = await ReadPremisesAsync(leading);
                TimeSpan work = TimeSpan.Zero;
                try
                {
                    work = await RefreshAsync(leading);
                }
                catch (Exception error) when (error is not OperationCanceledException)
                {
                    // ETAs are not essential, so a failure must not stop the leader.
                    ClearEstimates();
                    LogFailed(logger, error);
                }

                await IdleAsync(work, premises, leading);
            }
        }
        finally
        {
            ClearEstimates();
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
            ClearEstimates();
            return TimeSpan.Zero;
        }

        EtaSnapshot? last = scheduler.Eta;
        TimeSpan now = Now;
        ulong finished = jobs.Read(tables => tables.Queues.Completed.Next);
        var backlog = new Backlog(state.LongJobs) { Recheck = state.Recheck, WideLanes = state.WideLanes };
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

    private void ClearEstimates()
    {
        scheduler.Eta = null;
        _overhead.Interrupt();
    }

    private async Task IdleAsync(TimeSpan work, Premises before, CancellationToken leading)
    {
        TimeSpan begin = Now;
        double factor;
        do
        {
            await Task.Delay(MinInterval, time, leading);
            factor = await ReadPremisesAsync(leading) == before ? IdleFactor : IdleFactorAfterChange;
        }
        while (Now - begin < work * factor);
    }

    private async Task<Premises> ReadPremisesAsync(CancellationToken leading)
    {
        int nodes = await scheduler.QueryAsync(dispatcher => dispatcher.Runners.Count(runner => runner.AcceptsJobs), leading);
        return jobs.Read(tables => new Premises(
            nodes,
            tables.Queues.Cancelled.Next,
            tables.Queues.Pending.PausedCount,
            Math.ILogB((double)tables.Queues.Pending.IterationsLeft)));
    }

    [LoggerMessage(1, LogLevel.Error, "Failed to compute ETAs", EventName = "LogFailed")]
    private static partial void LogFailed(ILogger logger, Exception error);

    /// <summary>What the simulation takes to be constant.</summary>
    /// <param name="Nodes">The runners that accept jobs.</param>
    /// <param name="Cancellations">The jobs that have ever been canceled.</param>
    /// <param name="Paused">The jobs that are paused.</param>
    /// <param name="WorkMagnitude">The binary logarithm of the work left, which a few new jobs can raise.</param>
    private readonly record struct Premises(int Nodes, ulong Cancellations, int Paused, int WorkMagnitude);
}
