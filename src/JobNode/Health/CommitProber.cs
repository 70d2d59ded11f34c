using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Health;

/// <summary>Samples this node's commands for a <see cref="ProbeSchedule"/>, and sends the probes that it asks for.</summary>
internal sealed class CommitProber(
    RaftLog log, StallTracker stalls, CommandRouter router, LeaderDiscovery discovery, ClusterView view, TimeProvider time)
    : BackgroundService
{
    private static readonly TimeSpan TickInterval = TimeSpan.FromMilliseconds(250);

    private readonly ProbeSchedule _schedule = new();
    private Task _probing = Task.CompletedTask;

    /// <inheritdoc cref="ProbeSchedule.Stall"/>
    public TimeSpan Stall => _schedule.Stall;

    /// <summary>The leader's last log index. It stops advancing when commits do, since the leader replicates one entry at a time.
    /// </summary>
    internal static long LeaderIndexIn(Report report) => report.Members.FirstOrDefault(member => member.IsLeader)?.LogIndex ?? 0;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var ticks = new PeriodicTimer(TickInterval, time);
        while (await ticks.WaitForNextTickAsync(stoppingToken))
        {
            // A node that has never had a leader is still starting.
            if (log is { IsOpen: true, Failure: null } && view.Report is { } report)
            {
                await TickAsync(report, stoppingToken);
            }
        }
    }

    private async Task TickAsync(Report report, CancellationToken token)
    {
        bool isLeader = discovery.IsSelf;
        long leaderIndex = isLeader ? log.AppliedIndex : LeaderIndexIn(report);
        int nodes = (int?)report.Totals?.Alive ?? report.Members.Count;
        bool isDue = _schedule.Advance(TickInterval, new(stalls.PendingCommands, stalls.Replies, leaderIndex, isLeader, nodes));
        if (isDue && _probing.IsCompleted)
        {
            await _probing;
            _probing = ProbeAsync(token);
        }
    }

    private async Task ProbeAsync(CancellationToken token)
    {
        try
        {
            // Every version understands this command, and it does nothing: no node has this ID.
            await router.SendAsync(new Command { Release = ComputeOnlyCommands.Probe }, token);
        }
        catch (Exception error) when (error is NoQuorumException or OperationCanceledException)
        {
            // The stall continues, so another probe will follow.
        }
    }
}
