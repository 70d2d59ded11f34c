namespace JobNode.Runtime;

/// <summary>
/// What can impair a node. Of those that apply, the first is its condition, so a cause comes before its symptoms. The names
/// appear in the status, in metrics and in greetings, and must not change. <see cref="ConditionTable"/> says what each entails.
/// </summary>
internal enum ConditionKind
{
    /// <summary>Its files were deleted or replaced while it was running.</summary>
    FilesVanished,

    /// <summary>An operator has removed it from a cluster from <c>jobnode init</c>.</summary>
    Revoked,

    /// <summary>It cannot read its data.</summary>
    Corrupt,

    /// <summary>It has committed entries that the leader lacks.</summary>
    Forked,

    /// <summary>It is handing off its work before a shutdown.</summary>
    Draining,

    /// <summary>It is reading its data.</summary>
    Loading,

    /// <summary>Its machine has no address from which it can reach the other nodes.</summary>
    NoAddress,

    /// <summary>It ran alone, and cannot join the cluster in <c>--peers</c> with what it has stored.</summary>
    HoldsOwnJobs,

    /// <summary>It ran alone, and so did nodes in <c>--peers</c>, which cannot join it with what they have stored.</summary>
    PeersHoldJobs,

    /// <summary>It is a sole voter, and is greeting its peers for the first time.</summary>
    AwaitsPeers,

    /// <summary>So many voters have lost their data that only an operator can bring the cluster back.</summary>
    QuorumLost,

    /// <summary>A majority of the voters answers, but lacks entries that another voter has committed.</summary>
    EntriesMissing,

    /// <summary>It has started without a log, and its cluster has had no leader for longer than an election takes.</summary>
    ClusterDown,

    /// <summary>It waits for other nodes, to bootstrap or join a cluster.</summary>
    Joining,

    /// <summary>Another cluster expects its own nodes at these addresses, or another voter's log has forked.</summary>
    Conflict,

    /// <summary>There is a leader, but the connection to it keeps failing.</summary>
    Disconnected,

    /// <summary>Too few of the voters answer.</summary>
    NoQuorum,

    /// <summary>It has no log, and has not heard from a leader yet.</summary>
    Connecting,

    /// <summary>It knows no leader, and no cause of that. Usually, one is being elected.</summary>
    NoLeader,

    /// <summary>There is a leader, but this node's commands are not being committed.</summary>
    Stalled,

    /// <summary>It votes, and its disk has no room for new jobs.</summary>
    DiskLow,

    /// <summary>It could not write a snapshot that is due.</summary>
    SnapshotFailed,

    /// <summary>It votes, and its memory has no room for new jobs.</summary>
    MemoryLow,

    /// <summary>It does not vote, and has reached its memory limit.</summary>
    WorkerMemoryLow,

    /// <summary>No other kind applies.</summary>
    Ready,
}
