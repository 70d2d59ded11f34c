using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Forwarding;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>
/// Observes whether this node makes progress (<see cref="NodeProgress"/>), and makes a leader step down if it is itself the
/// reason why nothing is committed. Its heartbeats would otherwise keep the healthy voters from electing another.
/// </summary>
/// <remarks>Stalls are counted in ticks, so that a process that was suspended does not blame its disk or its leader.</remarks>
internal sealed partial class Watchdog(
    IRaftCluster raft,
    VoterLog log,
    NodeProgress progress,
    CommandRouter router,
    LeaderFinder leaders,
    Handover handover,
    Roster roster,
    TimeProvider time,
    ILogger<Watchdog> logger) : BackgroundService
{
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(250);

    private readonly CommitProbe _probe = new();
    private Task _probing = Task.CompletedTask;
    private Task _syncing = Task.CompletedTask;
    private Task _steppingDown = Task.CompletedTask;
    private TimeSpan _lastWriteTime = TimeSpan.MaxValue;
    private long _applied;
    private TimeSpan _applyStall;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var ticks = new PeriodicTimer(Tick, time);
        while (await ticks.WaitForNextTickAsync(stoppingToken))
        {
            // NodeCondition restarts a node whose log has failed.
            if (log is { IsOpen: true, Failure: null })
            {
                await WatchDiskAsync();
                await WatchCommandsAsync(stoppingToken);
                await WatchLeadershipAsync();
            }
        }
    }

    private async Task WatchDiskAsync()
    {
        // The log's write time grows as long as a write is running, be it of entries or of a vote.
        TimeSpan writeTime = log.WriteTime;
        bool isGrowing = writeTime > _lastWriteTime && writeTime > NodeCondition.SlowWrite;
        _lastWriteTime = writeTime;
        progress.WriteTime = isGrowing ? progress.WriteTime : writeTime;
        progress.DiskStall = isGrowing || !_syncing.IsCompleted ? progress.DiskStall + Tick : TimeSpan.Zero;
        if (_syncing.IsCompleted)
        {
            await _syncing;
            _syncing = SyncAsync();
        }
    }

    private async Task WatchCommandsAsync(CancellationToken token)
    {
        // A node that has never had a leader is still starting.
        if (roster.Report is not { } report)
        {
            return;
        }

        bool isLeader = leaders.IsSelf;
        long applied = isLeader ? log.Applied
            : report.Members.Where(member => member.IsLeader).SelectMany(member => member.States.Keys).DefaultIfEmpty().Max();
        int nodes = (int?)report.Totals?.Alive ?? report.Members.Count;
        bool isDue = _probe.Advance(Tick, new(progress.Waiting, progress.Answers, applied, isLeader, nodes));
        progress.CommitStall = _probe.Stall;
        if (isDue && _probing.IsCompleted)
        {
            await _probing;
            _probing = ProbeAsync(token);
        }
    }

    /// <summary>A leader that waits for other voters stays: one of them may be receiving a snapshot, which would start over.
    /// </summary>
    private async Task WatchLeadershipAsync()
    {
        bool isStuck = _applied == log.Applied && leaders.IsSelf && progress.Waiting > 0 && log.Committed == log.LastIndex;
        (_applied, _applyStall) = (log.Applied, isStuck ? _applyStall + Tick : TimeSpan.Zero);
        string? reason = progress.IsDiskHung ? "its disk does not complete writes"
            : _applyStall >= progress.Timeout ? "it does not execute the commands that are waiting"
            : null;
        if (reason is not null && raft.Leader is { IsRemote: false } && log.Voters.Count > 1 && _steppingDown.IsCompleted)
        {
            await _steppingDown;
            LogSteppingDown(logger, reason);

            // It cannot win again while its disk hangs, because a candidate first syncs its vote.
            _steppingDown = handover.StepDownAsync();
        }
    }

    private async Task SyncAsync()
    {
        try
        {
            await log.SyncAsync(log.LastIndex);
        }
        catch (LogFailedException)
        {
            // It is in VoterLog.Failure.
        }
    }

    private async Task ProbeAsync(CancellationToken token)
    {
        try
        {
            // Every version knows this command, and no node has this id.
            await router.SendAsync(new Command { Release = "probe" }, token);
        }
        catch (Exception error) when (error is UndecidedException or OperationCanceledException)
        {
            // The stall goes on, and so do the probes.
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "This node gives up its leadership, because {Reason}", EventName = "LogSteppingDown")]
    private static partial void LogSteppingDown(ILogger logger, string reason);
}
