using JobNode.Health;
using JobNode.Membership.Legacy;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Membership;

/// <summary>What this node knows about the nodes of its cluster.</summary>
internal sealed class ClusterMonitor
{
    /// <summary>The leader's last report about the cluster, or null if there was none yet. It may lack workers.</summary>
    public volatile Report? Report;

    /// <summary>On the leader, all nodes that it has heard from, including silent voters; otherwise empty.</summary>
    public volatile IReadOnlyCollection<NodeInfo> Nodes = [];

    /// <summary>On the leader, the name of the node that is about to get a vote, or null.</summary>
    public volatile string? Admitted;

    public volatile LegacyAdmission? OldAdmission;

    /// <summary>Whether commands may contain an addition, according to the leader.</summary>
    /// <param name="feature">See <see cref="LogProtocol"/>.</param>
    public bool Allows(uint feature) => Report?.Totals?.Protocol >= feature;
}

/// <summary>What the leader knows about a node: its last report, and the time since then.</summary>
internal sealed record NodeInfo(Member Member, TimeSpan SinceHeartbeat)
{
    /// <summary>Whether several reports are missing.</summary>
    public bool IsUnreachable => SinceHeartbeat > TimeSpan.FromSeconds(3);

    /// <summary>Whether it would slow down or stop the cluster as its leader.</summary>
    public bool HasUnhealthyDisk =>
        Member.DiskLow || Member.IsStalled || Member.WriteSeconds > NodeHealth.SlowWriteLatency.TotalSeconds;

    public bool IsEligibleVoter =>
        !IsUnreachable && Member is { ComputeOnly: false, IsLeaving: false, Draining: false, DiskLow: false };
}
