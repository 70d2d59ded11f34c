using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>
/// Handles a node that used to run alone, and so has a cluster of its own, but now has <c>--peers</c>. It gives that cluster up
/// only if it holds nothing, and has never had a job.
/// </summary>
internal sealed class SingleNodeJoiner(
    VoterSet voters,
    OwnHoldings holdings,
    LeaderDiscovery discovery,
    RivalClusters rivals,
    PeerDiagnosis diagnosis,
    OwnAddresses self,
    NodeOptions options,
    TimeProvider time)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Whether a former single node has probed its peers. Until then it may still abandon its own cluster, so it must
    /// not advertise itself as a leader to workers.</summary>
    private volatile bool _hasProbedPeers = !self.HasPeers;

    /// <summary>The leader of another cluster, which this node cannot join with what it holds; otherwise null.</summary>
    private volatile string? _leaderToJoin;

    private volatile Condition? _blocker;

    /// <summary>Why this node and its peers cannot form one cluster, or null.</summary>
    public Condition? Blocker => _blocker;

    private bool IsUnused => holdings.Current == Holdings.None && !holdings.HasEverHadJobs;

    /// <summary>Call this only if this node stays in its cluster.</summary>
    public void MarkPeersProbed() => _hasProbedPeers = true;

    /// <summary>Returns the leader that this node's greetings name, or null.</summary>
    /// <param name="isAlone">Whether this node is the sole voter.</param>
    public string? FindLeaderToAnnounce(bool isAlone)
    {
        bool mayGiveUp = isAlone && (!_hasProbedPeers || rivals.OwnConflict is not null);
        return mayGiveUp ? null : _leaderToJoin ?? discovery.Current;
    }

    /// <summary>Waits until other nodes have joined this one, unless it should join them.</summary>
    /// <returns>The restart with which this node gives up its cluster; null if it stays.</returns>
    public async Task<Rejoin?> JoinAsync(string[] others, CancellationToken token)
    {
        if (await IsUnusedButNeededAsync(others, token))
        {
            _blocker = null;
            return null;
        }

        if (IsUnused)
        {
            const string Reason = "this node has stored nothing, so it can join the nodes in --peers";
            return new Rejoin(Reason, KnownVoters: [], KeepsLog: false) { IsStillSafe = () => IsUnused && voters.IsSoleVoter };
        }

        // Empty nodes can join this one. If they hold something too, the operator must decide whose data to keep.
        while (voters.Count == 1)
        {
            GreetReply[] replies = [.. (await discovery.GreetAllAsync(others, token)).OfType<GreetReply>()];
            GreetReply? other = replies.FirstOrDefault(reply => reply.Leader.Length > 0 && !ShouldJoinThis(reply));
            _leaderToJoin = other?.Leader;
            _hasProbedPeers = true;
            _blocker = DescribeOtherClusters(other, [.. replies.Where(ShouldJoinThis).Select(reply => reply.Address)]);
            await Task.Delay(PollInterval, time, token);
        }

        _blocker = null;
        _leaderToJoin = null;
        return null;

        // Among former single nodes, the one with the lowest address keeps its cluster. Otherwise they would deadlock.
        bool ShouldJoinThis(GreetReply other) => other.IsAlone
            && other.Peers.Contains(self.Cluster)
            && string.CompareOrdinal(other.Address, self.Cluster) > 0;
    }

    /// <summary>
    /// Whether other nodes depend on this unused cluster. A voter that has left it still counts on this node for its quorum, and
    /// would take it for wiped. So a node that has had other voters first waits for the peers that a new cluster would need.
    /// </summary>
    private async Task<bool> IsUnusedButNeededAsync(string[] others, CancellationToken token)
    {
        bool hasHadOtherVoters = voters.Configuration.Version > 0;
        while (voters.IsSoleVoter && IsUnused)
        {
            if (hasHadOtherVoters)
            {
                // Silent peers take seconds to time out, and a job in that time would decide the matter.
                _blocker ??= new(ConditionKind.AwaitsPeers, "This node is looking for the nodes in --peers.");
            }

            GreetReply?[] replies = await discovery.GreetAllAsync(others, token);
            if (replies.All(reply => reply?.Address == self.Cluster))
            {
                // --peers has only other names of this node. A new cluster ID would only strand its workers.
                return true;
            }

            if (!hasHadOtherVoters)
            {
                return false;
            }

            GreetReply[] peers = [.. replies.OfType<GreetReply>().Where(peer => HasLoaded(peer) && peer.Address != self.Cluster)];
            if (peers.Any(peer => peer.Leader.Length > 0 && !discovery.IsOwn(peer)))
            {
                // A stranded partner says what to do, whereas a second cluster would split the jobs.
                return false;
            }

            if (Array.FindAll(peers, discovery.IsOwn) is { Length: > 0 } own)
            {
                return !own.Any(rivals.KnowsNewerVoters);
            }

            string[] awaited =
                [.. others.Where((_, i) => !HasLoaded(replies[i])).Intersect(self.Peers.Take(RaftSettings.BootstrapVoters))];
            if (awaited.Length == 0)
            {
                return false;
            }

            string cause = await diagnosis.FindCauseAsync(awaited, token) ?? PeerDiagnosis.DescribeWait(awaited);
            _blocker = new(ConditionKind.AwaitsPeers, cause);
            await Task.Delay(PollInterval, time, token);
        }

        return !voters.IsSoleVoter;

        static bool HasLoaded(GreetReply? peer) =>
            peer is not null && ConditionTable.Find(peer.Condition) != ConditionKind.Loading;
    }

    /// <param name="other">A node of a cluster that this one should join, or null.</param>
    /// <param name="alone">The nodes that run alone, and should join this one.</param>
    private Condition? DescribeOtherClusters(GreetReply? other, string[] alone)
    {
        if (IsUnused && (other is not null || alone.Length > 0))
        {
            return new(
                other is null ? ConditionKind.PeersHoldJobs : ConditionKind.HoldsOwnJobs,
                "This node ran alone, but holds nothing any more. Restart it, and it joins the nodes in --peers.");
        }

        Holdings held = holdings.Current;
        string has = held == Holdings.None ? "has had jobs" : $"holds {OwnHoldings.Describe(held)}";
        string past = $"This node ran alone and {has}";
        string startAfresh = Remedies.Of(options).StartAfresh;
        string giveUp = held.HasFlag(Holdings.Jobs)
            ? $"first pull this node's results. This node must then leave its data behind: {startAfresh}"
            : $"this node must leave its data behind: {startAfresh}";
        if (other is not null)
        {
            var theirs = (Holdings)other.Holdings;
            bool hasMoreToLose = held.HasFlag(Holdings.Jobs) && theirs != Holdings.None && !theirs.HasFlag(Holdings.Jobs);
            string loss = hasMoreToLose ? $", but holds {OwnHoldings.Describe(theirs)}, which would be lost" : "";
            string remedy = other.HasNoJobs || hasMoreToLose
                ? $"That one has no jobs{loss}. To let each of its nodes join this one, {startAfresh}. Stop them all "
                    + "first, or they rejoin each other."
                : $"To join it, {giveUp}.";
            return new(
                ConditionKind.HoldsOwnJobs,
                $"{past}, but the nodes in --peers already have another cluster, led by {other.Leader}. {remedy} To keep this "
                + "node separate, restart it without --peers.");
        }

        if (alone.Length > 0)
        {
            string alternative = held.HasFlag(Holdings.Jobs) ? "" : " Or do that with this node instead, which has no jobs.";
            return new(
                ConditionKind.PeersHoldJobs,
                $"{past}, and {HumanFormat.List(alone)} ran alone too. Their data cannot be merged. To let them join this "
                + $"node, first pull the results of each, and then {startAfresh}.{alternative}");
        }

        return null;
    }
}
