using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Raft;

namespace JobNode.Scheduler.Eta;

/// <summary>
/// Keeps an <see cref="Outlook"/> for everybody who asks, on the leader. It reads the jobs in short parts, and then rests for so
/// long that it takes only a small share of a processor.
/// </summary>
internal sealed partial class Forecaster(
    ReplicatedJobs jobs, WorkDesk desk, TimeProvider time, ILogger<Forecaster> logger)
{
    /// <summary>How long it rests for each second of work: this takes 3% of a core.</summary>
    private const double RestFactor = 30;

    private static readonly TimeSpan RestMin = TimeSpan.FromSeconds(1);

    /// <summary>So that others get the lock.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(1);

    private readonly JobOverhead _overhead = new();

    /// <summary>Estimates when a pending job starts and ends, in seconds from now.</summary>
    public Times OfJob(in JobRecord job) => desk.Outlook?.OfJob(job, Now) ?? Times.Unknown;

    /// <summary>Estimates in how many seconds a batch is done.</summary>
    public double? OfBatch(UInt128 key) => (desk.Outlook?.OfBatch(key, Now) ?? Times.Unknown).SecondsToEnd;

    /// <summary>Estimates in how many seconds all jobs of a client are done.</summary>
    public double? OfClient(int client) => (desk.Outlook?.OfClient(client, Now) ?? Times.Unknown).SecondsToEnd;

    /// <summary>Renews the outlook again and again, as long as this node leads.</summary>
    public async Task ForecastAsync(CancellationToken leading)
    {
        try
        {
            while (true)
            {
                TimeSpan work = TimeSpan.Zero;
                try
                {
                    work = await RenewAsync(leading);
                }
                catch (Exception error) when (error is not OperationCanceledException)
                {
                    // Without estimates, a leader still does all that matters.
                    desk.Outlook = null;
                    LogFailed(logger, error);
                }

                await RestAsync(work * RestFactor, leading);
            }
        }
        finally
        {
            desk.Outlook = null;
        }
    }

    private TimeSpan Now => time.GetElapsedTime(0);

    /// <returns>How long a processor was busy with it.</returns>
    private async Task<TimeSpan> RenewAsync(CancellationToken leading)
    {
        if (jobs.Read(tables => tables.Pending.Count) == 0
            || await desk.AskAsync(DispatcherState.Of, leading) is not { } state)
        {
            desk.Outlook = null;
            return TimeSpan.Zero;
        }

        Outlook? last = desk.Outlook;
        TimeSpan now = Now;
        ulong finished = jobs.Read(tables => tables.Completed.Next);
        TimeSpan work = TimeSpan.Zero;
        var backlog = new Backlog(state.LongJobs);
        while (Measure(() => jobs.Read(backlog.Read)))
        {
            await Task.Delay(Pause, time, leading);
        }

        Outlook outlook = Measure(() => Outlook.Create(state, backlog, now, last, _overhead.Seconds));
        while (Measure(() => jobs.Read(outlook.ReadBatches)))
        {
            await Task.Delay(Pause, time, leading);
        }

        desk.Outlook = outlook;
        _overhead.Learn(now, finished, outlook.ShortJobsPerSecond);
        return work;

        T Measure<T>(Func<T> part)
        {
            long began = time.GetTimestamp();
            T result = part();
            work += time.GetElapsedTime(began);
            return result;
        }
    }

    /// <summary>Rests, but not for long after the nodes have changed.</summary>
    private async Task RestAsync(TimeSpan rest, CancellationToken leading)
    {
        TimeSpan begin = Now;
        int nodes = await CountNodesAsync();
        do
        {
            await Task.Delay(RestMin, time, leading);
        }
        while (Now - begin < rest && await CountNodesAsync() == nodes);

        async Task<int> CountNodesAsync() => await desk.AskAsync(
            dispatcher => dispatcher.Hands.Count(hand => hand.TakesJobs), leading);
    }

    [LoggerMessage(1, LogLevel.Error, "Jobs have no estimates now", EventName = "LogFailed")]
    private static partial void LogFailed(ILogger logger, Exception error);
}
