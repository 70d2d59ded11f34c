using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>Reports a slow or hung disk, and commands that do not commit. The <see cref="Watchdog"/> measures both.</summary>
internal sealed class StallReporter(
    StallTracker stalls, VoterSet voters, LeaderDiscovery discovery, ClusterView view, DataDirectory directory)
    : IFaultSource
{
    private const string CannotCommit = "The leader is not committing this node's commands, so it can neither accept jobs "
        + "nor deliver results. Check the disks of the voters, and the network between the nodes.";

    /// <summary>
    /// Latency has short spikes, as during a backup. So a disk counts as slow only after this many slow samples in a row.
    /// </summary>
    private const int SamplesBeforeSlow = 5;

    private volatile int _slowSamples;

    public void DeclareFaults(NodeConditions conditions)
    {
        conditions.Measure(ConditionKind.Stalled, () => IsStalled() ? FindHungDisk() ?? CannotCommit : null);
        conditions.AddWarning(WarningKind.DiskHung, FindHungDisk);
        conditions.AddWarning(
            WarningKind.CannotCommit, () => stalls.CannotCommit && discovery.Current is not null ? CannotCommit : null);
        conditions.AddWarning(WarningKind.DiskSlow, FindSlowDisk);
    }

    /// <summary>Call this about once a second.</summary>
    public void Sample() =>
        _slowSamples = voters.IsVoter && stalls.WriteLatency > Journal.SlowWriteLatency ? _slowSamples + 1 : 0;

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

        Member? reportedLeader = view.Report?.Members.FirstOrDefault(member => member.IsLeader);
        return reportedLeader is { IsStalled: true } && reportedLeader.Address == discovery.Current;
    }

    private string? FindHungDisk() => stalls.IsDiskHung
        ? $"The disk of {directory.Root} does not complete writes, so this voter cannot store entries. Check the disk ('dmesg' "
            + "may say more), or replace the machine."
        : null;

    private string? FindSlowDisk()
    {
        if (_slowSamples < SamplesBeforeSlow)
        {
            return null;
        }

        // The latency is rounded down, because a warning is logged only if its text stays the same.
        TimeSpan step = Journal.SlowWriteLatency;
        double latencyMs = Math.Floor(stalls.WriteLatency / step) * step.TotalMilliseconds;
        return $"The disk of {directory.Root} needs more than {latencyMs} ms for a write, and new jobs wait for the disks of "
            + "most voters. Find out what else is using it, or move the data to a faster one.";
    }
}
