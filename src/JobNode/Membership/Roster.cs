using JobNode.Health;
using JobNode.Membership.Legacy;
using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Membership;

/// <summary>What this node knows about the nodes of its cluster.</summary>
internal sealed class Roster
{
    /// <summary>The leader's last report about the cluster, or null if there was none yet. It may lack workers.</summary>
    public volatile Report? Report;

    /// <summary>On the leader, all nodes that it has heard from, including silent voters; otherwise empty.</summary>
    public volatile IReadOnlyCollection<KnownNode> Nodes = [];

    /// <summary>On the leader, the name of the node that is about to get a vote, or null.</summary>
    public volatile string? Admitted;

    public volatile OldAdmission? OldAdmission;

    /// <summary>Whether commands may contain an addition, according to the leader.</summary>
    /// <param name="addition">See <see cref="LogProtocol"/>.</param>
    public bool Allows(uint addition) => Report?.Totals?.Protocol >= addition;
}

/// <summary>What the leader knows about a node: its last report, and the time since then.</summary>
internal sealed record KnownNode(Member Member, TimeSpan Silence)
{
    /// <summary>Whether several reports are missing.</summary>
    public bool IsSilent => Silence > TimeSpan.FromSeconds(3);

    /// <summary>Whether it would slow down or stop the cluster as its leader.</summary>
    public bool HasWeakDisk =>
        Member.DiskLow || Member.IsStalled || Member.WriteSeconds > NodeCondition.SlowWrite.TotalSeconds;

    public bool MayVote =>
        !IsSilent && Member is { ComputeOnly: false, IsLeaving: false, Draining: false, DiskLow: false };
}
