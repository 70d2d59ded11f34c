using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Membership.Reports;

/// <summary>What the leader knows about a node: its last heartbeat, its <see cref="NodeSession.Downtime"/>, and whether its
/// session is open.</summary>
internal sealed record NodeInfo(Member Member, TimeSpan Downtime, bool IsConnected = true)
{
    /// <summary>A voter's <see cref="VoterProgress.Stall"/>.</summary>
    public TimeSpan Stall { get; init; }

    /// <summary>Whether the node has missed several heartbeats.</summary>
    public bool IsUnreachable => Downtime > TimeSpan.FromSeconds(3);

    /// <summary>Whether the node would slow down or stall the cluster as its leader.</summary>
    public bool HasUnhealthyDisk => Member.DiskLow || Member.IsStalled || Member.HasSnapshotFailureSeconds
        || Member.WriteSeconds > Journal.SlowWriteLatency.TotalSeconds;

    public bool IsWillingToVote =>
        IsConnected && !IsUnreachable && Member is { ComputeOnly: false, IsLeaving: false, Draining: false };
}
