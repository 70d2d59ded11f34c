using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Membership;

/// <summary>
/// Handles a node that used to run alone, and so has a cluster of its own, but now has <c>--peers</c>. It gives that cluster up
/// only if it has never had a job.
/// </summary>
internal sealed class SingleNodeJoiner(
    VoterSet voters,
    ReplicatedJobs jobs,
    LeaderDiscovery discovery,
    RivalClusters rivals,
    OwnAddresses self,
    NodeOptions options,
    NodeLifetime lifetime,
    TimeProvider time)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Whether a former single node has probed its peers. Until then it may still abandon its own cluster, so it must
    /// not advertise itself as a leader to workers.</summary>
    private volatile bool _hasProbedPeers = !self.HasPeers;

    /// <summary>The leader of another cluster, which this node cannot join while it holds jobs; otherwise null.</summary>
    private volatile string? _leaderToJoin;

    private volatile Condition? _blocker;

    /// <summary>Why this node and its peers cannot form one cluster, or null.</summary>
    public Condition? Blocker => _blocker;

    public void MarkPeersProbed() => _hasProbedPeers = true;

    /// <summary>Returns the leader that this node's greetings name, or null.</summary>
    /// <param name="isAlone">Whether this node is the sole voter.</param>
    public string? FindLeaderToAnnounce(bool isAlone)
    {
        bool mayGiveUp = isAlone && (!_hasProbedPeers || rivals.OwnConflict is not null);
        return mayGiveUp ? null : _leaderToJoin ?? discovery.Current;
    }

    /// <summary>Returns once other nodes have joined this one, or this one is about to restart and join them.</summary>
    public async Task JoinAsync(string[] others, CancellationToken token)
    {
        if (!jobs.Read(tables => tables.UsedQueues.Any()))
        {
            if ((await discovery.GreetAllAsync(others, token)).All(reply => reply?.Address == self.Cluster))
            {
                // --peers has only other names of this node. A new cluster ID would only strand its workers.
                return;
            }

            lifetime.Rejoin(
                new Rejoin("this node has never had a job, so it can join the nodes in --peers", KnownVoters: [], IsEmpty: true));
            return;
        }

        // Empty nodes can join this one. If they hold jobs too, the operator must decide whose jobs to keep.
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

        // Among former single nodes, the one with the lowest address keeps its cluster. Otherwise they would deadlock.
        bool ShouldJoinThis(GreetReply other) => other.IsAlone
            && other.Peers.Contains(self.Cluster)
            && string.CompareOrdinal(other.Address, self.Cluster) > 0;
    }

    /// <param name="other">A node of a cluster that this one should join, or null.</param>
    /// <param name="alone">The nodes that run alone, and should join this one.</param>
    private Condition? DescribeOtherClusters(GreetReply? other, string[] alone)
    {
        string startAfresh = Remedies.Of(options).StartAfresh;
        if (other is not null)
        {
            string remedy = other.HasNoJobs
                ? $"That one has no jobs. To let each of its nodes join this one, {startAfresh}."
                : $"To join it, first pull this node's results, and then {startAfresh}.";
            return new(
                ConditionKind.HoldsOwnJobs,
                "This node ran alone and holds jobs, but the nodes in --peers already have another cluster, led by "
                + $"{other.Leader}. {remedy} To keep this node separate, restart it without --peers.");
        }

        if (alone.Length > 0)
        {
            return new(
                ConditionKind.PeersHoldJobs,
                $"This node ran alone and holds jobs, and so did {HumanFormat.List(alone)}. To let them join this node, "
                + $"first pull the results of each, and then {startAfresh}.");
        }

        return null;
    }
}
