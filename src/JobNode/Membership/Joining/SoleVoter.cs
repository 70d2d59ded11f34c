using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>
/// The rules for a node that is the only voter of its cluster, but has peers. If those have another cluster, only one of the
/// two may accept jobs. So this node either deletes an unused cluster, or yields: it keeps its data, and refuses new jobs.
/// </summary>
/// <param name="Address">This node's cluster address.</param>
/// <param name="ClusterId">The ID of its cluster.</param>
/// <param name="HasGrown">Whether that cluster has ever had a second voter, which may return and need this one.</param>
/// <param name="IsUnused">Whether it has held nothing since this start, and has never had a job.</param>
/// <param name="IsOldCopy">Whether a node of the same cluster knows a newer list of voters.</param>
internal sealed record SoleVoter(string Address, string ClusterId, bool HasGrown, bool IsUnused, bool IsOldCopy)
{
    /// <param name="replies">The replies to one round of greetings; null for each silent peer.</param>
    /// <param name="previous">The decision after the last round; null in the first.</param>
    public JoinDecision Decide(GreetReply?[] replies, JoinDecision? previous)
    {
        // Ignore this node's own replies: --peers may list it under another name.
        GreetReply?[] others = Array.FindAll(replies, reply => reply?.Address != Address);
        GreetReply[] peers = [.. others.OfType<GreetReply>()];
        bool mayBootstrap = previous is null && !HasGrown && others.Length > 0;
        if (IsUnused && (mayBootstrap || IsOldCopy || peers.Any(IsWorthJoining)))
        {
            return JoinDecision.StartOver;
        }

        // A leader's own reply describes its cluster best, so it comes first.
        GreetReply[] withLeader =
            [.. peers.Where(peer => peer.Leader.Length > 0 && !WillYield(peer)).OrderBy(peer => peer.Leader != peer.Address)];
        GreetReply[] yieldedTo =
        [
            .. withLeader.Concat(previous?.YieldedTo ?? [])
                .ExceptBy(["", ClusterId, .. peers.Where(HasYieldedBack).Select(ClusterIdentity.IdOf)], ClusterIdentity.IdOf),
        ];
        GreetReply? other = withLeader.FirstOrDefault()
            ?? Array.Find(yieldedTo, cluster => peers.Any(peer => ShowsClusterExists(peer, cluster)));
        IEnumerable<GreetReply> answering = peers.Where(peer => other is not null && ShowsClusterExists(peer, other));
        return new JoinDecision(other, OtherHasLeader: withLeader.Length > 0, yieldedTo)
        {
            Answering = [.. answering.Select(peer => peer.Address)],
        };
    }

    /// <summary>Whether a peer is a sole voter that lists this one, and loses the tie-break between the two.</summary>
    public bool Outranks(GreetReply peer) => LosesTieBreak(peer) && peer.Peers.Contains(Address);

    private static bool HasYielded(GreetReply peer) => ConditionTable.Find(peer.Condition) == ConditionKind.HoldsOwnJobs;

    /// <summary>Of two sole voters, the one with the lower address carries on. Otherwise each would yield to the other.</summary>
    private bool LosesTieBreak(GreetReply peer) => peer.IsAlone && string.CompareOrdinal(peer.Address, Address) > 0;

    /// <summary>
    /// Whether a peer is certain to yield to this node. A node follows all these rules only if it started as a sole voter. A
    /// peer whose list of voters has ever changed may have become a sole voter since, so it cannot be relied on.
    /// </summary>
    private bool WillYield(GreetReply peer) => Outranks(peer) && peer.ConfigurationVersion <= 0;

    /// <summary>Whether this node may resume after it and a peer have yielded to each other at the same moment.</summary>
    private bool HasYieldedBack(GreetReply peer) => LosesTieBreak(peer) && HasYielded(peer) && peer.Leader.Length == 0;

    /// <summary>Whether an unused node should give up its cluster for a peer's. That cluster must have a leader, or consist of a
    /// used sole voter, which will lead once this node's cluster is gone.</summary>
    private bool IsWorthJoining(GreetReply peer) => ClusterIdentity.IdOf(peer) != ClusterId
        && (peer.Leader.Length > 0 || HasYielded(peer) || peer is { IsAlone: true, Holdings: not 0 });

    /// <summary>
    /// Whether a peer that names no leader shows that a cluster to which this node has yielded still exists. Normally, any node
    /// of that cluster does. But only its sole voter counts if the cluster may have been given up: either an operator has
    /// restored this node's cluster to replace it, or its sole voter held nothing and so joins this node.
    /// </summary>
    private bool ShowsClusterExists(GreetReply peer, GreetReply cluster)
    {
        bool mayBeGivenUp = ClusterIdentity.IsRestoredId(ClusterId) || cluster is { IsAlone: true, Holdings: 0 };
        return ClusterIdentity.IdOf(peer) == ClusterIdentity.IdOf(cluster) && (peer.IsAlone || !mayBeGivenUp);
    }
}

/// <summary>What a <see cref="SoleVoter"/> does until its next round of greetings: it stays, starts over, or yields.</summary>
/// <param name="Other">The cluster to which it yields, as the last reply that named its leader; otherwise null.</param>
/// <param name="OtherHasLeader">Whether that reply is from this round.</param>
/// <param name="YieldedTo">Such a reply for each cluster to which it has yielded since its start, even a silent one.</param>
/// <param name="StartsOver">Whether it deletes its log, and restarts as an empty node.</param>
internal sealed record JoinDecision(GreetReply? Other, bool OtherHasLeader, GreetReply[] YieldedTo, bool StartsOver = false)
{
    public static JoinDecision Stay { get; } = new(Other: null, OtherHasLeader: false, YieldedTo: []);

    public static JoinDecision StartOver { get; } = Stay with { StartsOver = true };

    /// <summary>The nodes that show that the other cluster still exists, even if it has no leader.</summary>
    public string[] Answering { get; init; } = [];

    /// <summary>Returns the leader to name in reply to a greeting, or null. Empty callers join that leader, and sole voters yield
    /// to it. So this node names none while it abandons its cluster, nor to a cluster to which it has yielded itself.</summary>
    public string? ChooseLeaderToAnnounce(string? ownLeader, string callerClusterId)
    {
        if (StartsOver || YieldedTo.Any(cluster => ClusterIdentity.IdOf(cluster) == callerClusterId))
        {
            return null;
        }

        if (Other is null)
        {
            return ownLeader;
        }

        return OtherHasLeader ? Other.Leader : null;
    }
}
