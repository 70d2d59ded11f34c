using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Client.Settings;

namespace JobNode.Api;

/// <summary>The response to <c>GET /status</c>: this node, and the cluster as the leader last reported it.</summary>
/// <param name="Node">The responding node.</param>
/// <param name="Leader">API address of the leader, or null while there is none.</param>
/// <param name="Term">Raft term.</param>
/// <param name="CommitIndex">Highest committed log index known here; 0 on a node without a log.</param>
/// <param name="AppliedIndex">Highest log index applied here.</param>
/// <param name="StateDigest">Hash of the state at <paramref name="AppliedIndex"/>, the same on every voter: 32 hex digits.
/// Null on a node without a log.</param>
/// <param name="Queue">Jobs by state.</param>
/// <param name="Nodes">All nodes known to the leader.</param>
/// <param name="IterationsPerSecond">Capacity with all lanes busy.</param>
/// <param name="IterationsPerSecondNow">Throughput over the last few seconds.</param>
/// <param name="IterationsRemaining">Iterations left, sampled at the same time as <paramref name="Queue"/>.</param>
/// <param name="EtaSeconds">Estimated seconds until the queue is empty; null if unknown.</param>
/// <param name="NodesWanted">Number of similar nodes needed to drain the queue within <c>--drain-target</c>. A job that takes
/// longer than that counts as one lane, because more nodes cannot speed it up.</param>
/// <param name="Refusals">The limits that are reached, each with a remedy; null if none is.</param>
/// <param name="FedShare">If the leader is the limit, the fraction of the lanes that it keeps busy; otherwise 0.</param>
/// <param name="ClusterId">The ID of this node's cluster, which its backups name too; null until it has joined one.</param>
/// <param name="Differences">The settings on which the nodes disagree; null if there are none.</param>
/// <param name="LastQuarantineAt">When a node was last quarantined, even if it has left since; null if all are released.</param>
/// <param name="AbsentPeers">While there are fewer than three voters, the addresses in their <c>--peers</c> that belong to no
/// member; null if there are none.</param>
/// <param name="AbsentPeerProblem">Why one of those is absent, such as a name that does not resolve; null if unknown.</param>
/// <param name="StoppedPartner">The cluster address of the other of two voters, while it is shut down; otherwise null.</param>
/// <param name="Quarantines">The quarantines that are not released, also of nodes that have left; null if there are none.</param>
internal sealed record ClusterStatus(
    NodeStatus Node,
    string? Leader,
    long Term,
    long CommitIndex,
    long AppliedIndex,
    string? StateDigest,
    QueueStatus Queue,
    IReadOnlyList<MemberStatus> Nodes,
    double IterationsPerSecond,
    double IterationsPerSecondNow,
    double IterationsRemaining,
    double? EtaSeconds,
    int NodesWanted,
    IReadOnlyList<string>? Refusals = null,
    double FedShare = 0,
    string? ClusterId = null,
    IReadOnlyList<SettingDifference>? Differences = null,
    string? LastQuarantineAt = null,
    IReadOnlyList<string>? AbsentPeers = null,
    string? AbsentPeerProblem = null,
    string? StoppedPartner = null,
    IReadOnlyList<QuarantineView>? Quarantines = null)
{
    /// <summary>A human-readable health summary.</summary>
    public Verdict Verdict => Verdict.Of(this);

    /// <summary>Returns what messages call the responding node. Without a leader, the last report may not have it.</summary>
    public string NameOfSelf() =>
        Nodes.FirstOrDefault(node => node.Id == Node.Id)?.Name ?? NodeName.Of(Node.ApiAddress, Node.Address);

    public bool HasComputingNode() => Nodes.Any(node => node is { Alive: true, Quarantine: null }
        && (node.HashThreads > 0 || node.Devices?.Any(device => device.Problem is null) == true));

    public bool HasQuarantinedNode() => Nodes.Any(node => node is { Alive: true, Quarantine: not null });

    /// <summary>Returns the quarantines that have outlived their nodes.</summary>
    public IEnumerable<QuarantineView> ListDepartedInQuarantine() =>
        (Quarantines ?? []).ExceptBy(Nodes.Select(node => node.Id), quarantine => quarantine.Node);
}

/// <summary>The quarantine of a node that has computed wrong results.</summary>
/// <param name="Node">The node's ID.</param>
/// <param name="Since">When it began: ISO 8601, UTC, milliseconds.</param>
internal sealed record QuarantineView(string Node, string Since);

/// <summary>A setting that concerns the whole cluster, and has different values on its nodes.</summary>
/// <param name="Setting">Its flag, without the dashes.</param>
/// <param name="Text">The values and their nodes. Of tokens, it has only the number.</param>
/// <param name="Lasting">Whether it is a finding. If not, a rolling change may still be under way.</param>
internal sealed record SettingDifference(string Setting, string Text, bool Lasting);
