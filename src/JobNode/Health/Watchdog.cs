using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>
/// Detects stalls on this node (<see cref="StallTracker"/>), and makes a leader step down if it is the reason why nothing
/// commits, or if the voters cannot call it. Otherwise its heartbeats would keep them from electing a new leader.
/// </summary>
/// <remarks>
/// <para>Stalls are measured in ticks, not elapsed time, so that a suspended process does not blame its disk or its leader when
/// it resumes.</para>
/// <para>A leader keeps sending heartbeats during a slow write, or every such write would cause an election.</para>
/// </remarks>
internal sealed partial class Watchdog(
    RaftNode raft,
    VoterSet voters,
    RaftLog log,
    StallTracker stalls,
    CommitProber prober,
    LeaderDiscovery discovery,
    LeadershipTransfer transfer,
    ClusterView view,
    [FailureClock] TimeProvider time,
    ILogger<Watchdog> logger) : BackgroundService
{
    /// <summary>Bounds <see cref="InboundTimeout"/> to about three minutes.</summary>
    private const int MaxDoublings = 5;

    private const int SnapshotGraceSeconds = 5;

    private static readonly TimeSpan TickInterval = TimeSpan.FromMilliseconds(250);

    private Task _renewing = Task.CompletedTask;
    private Task _syncing = Task.CompletedTask;
    private Task _steppingDown = Task.CompletedTask;
    private TimeSpan _lastWriteLatency = TimeSpan.MaxValue;
    private long _applied;
    private TimeSpan _applyStall;
    private TimeSpan _inboundStall;

    /// <summary>How often this node has stepped down for being cut off, without another voter taking over.</summary>
    private int _futileHandovers;

    /// <summary>
    /// How long a leader that most voters cannot call waits before it steps down. This leaves them time to connect after an
    /// election. If they cannot elect another leader, stepping down only interrupts this node's own clients too, so the timeout
    /// doubles with each futile attempt.
    /// </summary>
    private TimeSpan InboundTimeout => stalls.Timeout * (2 << Math.Min(_futileHandovers, MaxDoublings));

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var ticks = new PeriodicTimer(TickInterval, time);
        while (await ticks.WaitForNextTickAsync(stoppingToken))
        {
            // NodeHealth restarts a node whose log has failed.
            if (log is { IsOpen: true, Failure: null })
            {
                await WatchDiskAsync();
                await AdaptElectionTimeoutAsync(stoppingToken);
                stalls.CommitStall = prober.Stall;
                await WatchLeadershipAsync();
            }
        }
    }

    private async Task WatchDiskAsync()
    {
        // The reported latency keeps growing while a write (of entries or a vote) is in flight.
        TimeSpan writeLatency = log.WriteLatency;
        bool isGrowing = writeLatency > _lastWriteLatency && writeLatency > Journal.SlowWriteLatency;
        _lastWriteLatency = writeLatency;
        if (!isGrowing)
        {
            stalls.WriteLatency = writeLatency;
        }

        bool isWaiting = isGrowing || !_syncing.IsCompleted;
        stalls.DiskStall = isWaiting ? stalls.DiskStall + TickInterval : TimeSpan.Zero;
        if (_syncing.IsCompleted)
        {
            await _syncing;
            _syncing = SyncAsync();
        }
    }

    /// <summary>Scales the election timeout to the slowest voter's disk. On an idle cluster, the probes keep the latencies
    /// current.</summary>
    private async Task AdaptElectionTimeoutAsync(CancellationToken token)
    {
        double slowest = view.Report?.Members.Where(member => !member.IsUnreachable)
            .Max(member => (double?)member.WriteSeconds) ?? 0;
        raft.AdaptElectionTimeout(TimeSpan.FromSeconds(Math.Max(slowest, stalls.WriteLatency.TotalSeconds)));

        // The renewal is not awaited at once, because DotNext holds its lock while it installs a snapshot.
        if (_renewing.IsCompleted)
        {
            await _renewing;
            _renewing = raft.RenewElectionTimerAsync(token);
        }
    }

    /// <summary>
    /// Steps down if this node leads and is itself at fault. A leader that is only waiting for other voters stays: one of them
    /// may be receiving a snapshot, and that transfer would restart.
    /// </summary>
    private async Task WatchLeadershipAsync()
    {
        bool isStuck = _applied == log.AppliedIndex && discovery.IsSelf && stalls.PendingCommands > 0
            && log.CommitIndex == log.LastIndex;
        _applied = log.AppliedIndex;
        _applyStall = isStuck ? _applyStall + TickInterval : TimeSpan.Zero;
        _inboundStall = view.IsCutOffInbound ? _inboundStall + TickInterval : TimeSpan.Zero;
        if (_futileHandovers > 0 && IsLeaderCallable())
        {
            _futileHandovers = 0;
        }

        string? reason = FindReasonToStepDown();
        if (reason is not null && raft.Leader == voters.Self && voters.Count > 1 && _steppingDown.IsCompleted)
        {
            await _steppingDown;
            LogSteppingDown(logger, reason);
            if (_inboundStall >= InboundTimeout)
            {
                _futileHandovers++;
                _inboundStall = TimeSpan.Zero;
            }

            // It cannot win again while its disk hangs, because a candidate first syncs its vote. Nor can it while nobody can
            // call it, because it lacks the next leader's first entry.
            _steppingDown = transfer.StepDownAsync();
        }
    }

    /// <summary>Whether another voter has taken over, or most voters have reached this one after all.</summary>
    private bool IsLeaderCallable()
    {
        if (!discovery.IsSelf)
        {
            return discovery.Current is not null;
        }

        return view.Nodes.Count(node => node is { IsConnected: true, Member.IsVoter: true }) > voters.Count / 2;
    }

    private string? FindReasonToStepDown()
    {
        if (stalls.IsDiskHung)
        {
            return "its disk does not complete writes";
        }

        if (IsAloneWithFailingSnapshot())
        {
            return "it cannot write its snapshot, and only a follower can be replaced";
        }

        if (_inboundStall >= InboundTimeout)
        {
            return "most voters cannot call it. Check that its cluster port is open to them";
        }

        return _applyStall >= stalls.Timeout ? "it is not applying pending commands" : null;
    }

    /// <summary>
    /// Whether this node cannot write its snapshot, while a live voter has a healthy disk. The voters write their snapshots at
    /// about the same entry, so a grace period gives the others time to report a failure too.
    /// </summary>
    private bool IsAloneWithFailingSnapshot()
    {
        Member? self = view.Report?.Members.FirstOrDefault(node => VoterName.Of(node) == voters.Self);
        return self?.SnapshotFailureSeconds > SnapshotGraceSeconds
            && view.Nodes.Any(node => node is { IsUnreachable: false, HasUnhealthyDisk: false, Member.IsVoter: true });
    }

    private async Task SyncAsync()
    {
        try
        {
            await log.SyncAsync(log.LastIndex);
        }
        catch (LogFailedException)
        {
            // RaftLog.Failure has recorded it.
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "Stepping down as leader, because {Reason}", EventName = "LogSteppingDown")]
    private static partial void LogSteppingDown(ILogger logger, string reason);
}
