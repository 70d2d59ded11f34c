using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Api.Status;

/// <summary>Notes in the logbook how busy the cluster is. Saves what is new there, and exchanges it with the leader, so that any
/// node can be lost or replaced.</summary>
internal sealed class LogbookKeeper(
    Logbook logbook, BackgroundWriter writer, StatusView view, LeaderFinder leaders, ClusterNetwork network, TimeProvider time)
    : BackgroundService
{
    /// <summary>What is older than this is on all nodes, except those that have just started.</summary>
    private const int RecentMs = 10 * 60_000;

    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    private long _sharedMs;

    /// <summary>Exchanges all pages with the leader, or only news. If it does not answer, or is of an earlier version, the next
    /// call has them.</summary>
    public async Task ShareAsync(bool isWhole, CancellationToken token)
    {
        if (leaders.Current is not { } leader || leaders.IsSelf)
        {
            return;
        }

        long nowMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        long sinceMs = isWhole ? 0 : Math.Max(0, Interlocked.Read(ref _sharedMs) - RecentMs);
        using var limit = new TimeLimit(Patience, time, token);
        try
        {
            logbook.Add(await network.ClientOf(leader).ShareLogbookAsync(logbook.Read(sinceMs), cancellationToken: limit.Token));
            Interlocked.Exchange(ref _sharedMs, nowMs);
        }
        catch (Exception error) when (ClusterNetwork.EndsCall(error) && !token.IsCancellationRequested)
        {
            // It is busy, or has just been lost.
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        int saved = logbook.Changes;
        string? leader = null;
        var minute = new PastMinute();
        int answers = 0;
        try
        {
            for (; ; await Task.Delay(Pause, time, stoppingToken))
            {
                ClusterStatus status = view.Describe();
                long now = time.GetUtcNow().ToUnixTimeSeconds() / 60;
                if (minute.Minute != now)
                {
                    if (answers > 0)
                    {
                        logbook.Add(new LogbookPages { Minutes = { minute } });
                    }

                    (minute, answers) = (new PastMinute { Minute = now }, 0);
                }

                // Without a leader, nobody knows.
                if (!status.Queue.LastKnown && status.Node.State is not "starting")
                {
                    minute.Pending = (ulong)status.Queue.Pending;
                    minute.Running = (ulong)status.Queue.Running;
                    minute.Completed = (ulong)status.Queue.Completed;
                    minute.Nodes = view.Totals?.Alive ?? 0;
                    minute.Rate += (status.IterationsPerSecondNow - minute.Rate) / ++answers;
                }

                if (logbook.Changes != saved || leaders.Current != leader)
                {
                    (saved, leader) = (logbook.Changes, leaders.Current);
                    await ShareAsync(isWhole: false, stoppingToken);
                    writer.Post(logbook, logbook.Save);
                }
            }
        }
        finally
        {
            writer.Post(logbook, logbook.Save);
        }
    }
}
