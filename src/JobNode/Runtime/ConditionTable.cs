using System.Text.Json;

namespace JobNode.Runtime;

/// <summary>What each <see cref="ConditionKind"/> means for the status, <c>/readyz</c>, refusals and metrics.</summary>
internal static class ConditionTable
{
    /// <summary>By rank.</summary>
    public static readonly ConditionKind[] Kinds = Enum.GetValues<ConditionKind>();

    private static readonly ConditionTraits Halted =
        new(NodeStates.Halted, "This node has halted", IsDown: true, IsWarning: true, Refuses: Refused.AllJobRequests);

    private static readonly ConditionTraits Stopped = new(NodeStates.NoQuorum, "Stopped", IsDown: true, IsWarning: true);

    private static readonly ConditionTraits Starting =
        new(NodeStates.Starting, "Starting", "This node accepts no jobs until it hears from a leader.", IsWarning: true);

    private static readonly ConditionTraits[] Rows = Array.ConvertAll(Kinds, Define);

    private static readonly string[] Names =
        Array.ConvertAll(Kinds, kind => JsonNamingPolicy.SnakeCaseLower.ConvertName($"{kind}"));

    public static ConditionTraits TraitsOf(ConditionKind kind) => Rows[(int)kind];

    /// <summary>Returns a name such as <c>quorum_lost</c>.</summary>
    public static string NameOf(ConditionKind kind) => Names[(int)kind];

    /// <returns>Null for a node before 0.27, which sends no name, and for a kind that a later version has added.</returns>
    public static ConditionKind? Find(string? name) => Array.IndexOf(Names, name) is >= 0 and var rank ? Kinds[rank] : null;

    /// <summary>Interprets the status of a node of any version. Without a known name, the state's mildest kind stands in.
    /// </summary>
    public static ConditionTraits TraitsOf(string? name, string state) =>
        TraitsOf(Find(name) ?? Kinds.LastOrDefault(kind => TraitsOf(kind).State == state, ConditionKind.Ready));

    private static ConditionTraits Define(ConditionKind kind) => kind switch
    {
        ConditionKind.FilesVanished or ConditionKind.Revoked or ConditionKind.Corrupt or ConditionKind.Forked => Halted,
        ConditionKind.Draining => new(NodeStates.Draining, Refuses: Refused.NewJobs),
        ConditionKind.Loading or ConditionKind.Joining => Starting,
        ConditionKind.NoAddress => new(NodeStates.Starting, "Waiting for the network", IsDown: true, IsWarning: true),
        ConditionKind.HoldsOwnJobs => Starting with { Refuses = Refused.NewJobs },
        ConditionKind.AwaitsPeers => Starting with { Refuses = Refused.NewJobs, IsWarning = false },
        ConditionKind.PeersHoldJobs => Starting with { Detail = "This node is not part of a cluster yet." },
        ConditionKind.QuorumLost or ConditionKind.EntriesMissing or ConditionKind.ClusterDown => Stopped,
        ConditionKind.Conflict => new(NodeStates.Conflict, Refuses: Refused.NewJobs),
        ConditionKind.Disconnected =>
            new(NodeStates.Disconnected, "The leader is unreachable", "The other nodes may be healthy.", IsWarning: true),
        ConditionKind.NoQuorum => new(NodeStates.NoQuorum, IsDown: true, IsWarning: true),
        ConditionKind.Connecting => Starting with { IsWarning = false },
        ConditionKind.NoLeader => new(NodeStates.NoQuorum),
        ConditionKind.Stalled => new(NodeStates.Stalled, IsDown: true),

        // A voter usually shares a shortage with all voters, and clients must reach one to pull results, which is the remedy.
        // Whether there is room for a job is the leader's decision.
        ConditionKind.DiskLow or ConditionKind.SnapshotFailed => new(NodeStates.DiskLow, IsReady: true, IsWarning: true),
        ConditionKind.MemoryLow => new(NodeStates.MemoryLow, IsReady: true, IsWarning: true),
        ConditionKind.WorkerMemoryLow => new(NodeStates.MemoryLow, IsWarning: true),
        ConditionKind.Ready => new(NodeStates.Ready, IsReady: true),
        _ => throw new ArgumentOutOfRangeException(nameof(kind)),
    };
}

/// <summary>A row of the <see cref="ConditionTable"/>.</summary>
/// <param name="State">The coarser <c>node.state</c> of the status.</param>
/// <param name="Headline">The verdict; null if that describes the whole cluster.</param>
/// <param name="Detail">The sentence after that headline. A node that is down gives the condition's reason instead.</param>
/// <param name="IsDown">Whether the health is down, whatever else is known of the cluster.</param>
/// <param name="IsReady">Whether a load balancer should send requests here.</param>
/// <param name="IsWarning">Whether the reason is among the node's warnings, which it logs and sends to the leader.</param>
/// <param name="Refuses">The requests that fail at once. Others wait for a leader.</param>
internal sealed record ConditionTraits(
    string State,
    string? Headline = null,
    string? Detail = null,
    bool IsDown = false,
    bool IsReady = false,
    bool IsWarning = false,
    Refused Refuses = Refused.Nothing)
{
    /// <summary>Whether the node cannot use its data. It then neither leads nor campaigns.</summary>
    public bool IsHalted => Refuses == Refused.AllJobRequests;
}

internal enum Refused
{
    Nothing,
    NewJobs,
    AllJobRequests,
}
