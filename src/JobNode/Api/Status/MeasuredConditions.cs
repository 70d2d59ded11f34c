using JobNode.Forwarding;
using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runner;
using JobNode.Runtime;

namespace JobNode.Api.Status;

/// <summary>Defines the conditions that follow from the state of other services, before any of those starts.</summary>
internal sealed class MeasuredConditions(
    NodeConditions conditions,
    VoterSet voters,
    LeaderDiscovery discovery,
    ClusterJoiner joiner,
    InterfaceWatch address,
    RivalClusters rivals,
    ClusterMonitor monitor,
    RunnerService runner,
    StallTracker stalls,
    SnapshotSchedule snapshots,
    NodeHealth health) : IHostedLifecycleService
{
    private const string NoLeader = "There is no leader: a majority of the voters must be running. GET /status lists them.";

    private bool IsConnecting => voters.IsEmpty && monitor.Report is null && discovery.Current is null;

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        foreach (ConditionKind kind in ClusterJoiner.BlockerKinds)
        {
            conditions.Measure(kind, () => joiner.Blocker is { } blocker && blocker.Kind == kind ? blocker.Reason : null);
        }

        conditions.Measure(ConditionKind.NoAddress, address.DescribeWait);
        conditions.Measure(ConditionKind.Conflict, () => rivals.Conflict);
        conditions.Measure(ConditionKind.Disconnected, () => runner.ConnectionProblem);
        conditions.Measure(ConditionKind.Connecting, () => IsConnecting ? "This node has not heard from a leader yet." : null);
        conditions.Measure(ConditionKind.NoLeader, () => discovery.Current is null ? NoLeader : null);
        conditions.Measure(ConditionKind.Stalled, () => IsStalled() ? health.DiskHang ?? NodeHealth.CannotCommit : null);
        conditions.Measure(ConditionKind.DiskLow, () => voters.IsVoter ? health.DiskShortage : null);
        conditions.Measure(ConditionKind.SnapshotFailed, FindSnapshotFailure);
        conditions.Measure(ConditionKind.MemoryLow, () => voters.IsVoter ? health.MemoryShortage : null);
        conditions.Measure(ConditionKind.WorkerMemoryLow, () => voters.IsVoter ? null : health.MemoryShortage);
        return Task.CompletedTask;
    }

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>A stalled leader implies that this node cannot commit, without waiting for local commands to time out.</summary>
    private bool IsStalled()
    {
        if (stalls.CannotCommit)
        {
            return true;
        }

        if (discovery.IsSelf)
        {
            return stalls.IsDiskHung;
        }

        Member? reportedLeader = monitor.Report?.Members.FirstOrDefault(member => member.IsLeader);
        return reportedLeader is { IsStalled: true } && reportedLeader.Address == discovery.Current;
    }

    private string? FindSnapshotFailure() => snapshots.Failure is { } failure
        ? $"A snapshot could not be written, so new jobs are refused until a retry succeeds: {failure.Message}"
        : null;
}
