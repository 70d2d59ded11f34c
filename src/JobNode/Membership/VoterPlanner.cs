using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Membership;

/// <summary>
/// Chooses the next change of the voters, from what the leader knows at one moment. No change leaves the voters without a live
/// majority. A voter that may return is removed only if the cluster then ends up tolerating more failures.
/// </summary>
/// <param name="voters">The names of the voters.</param>
/// <param name="nodes">All nodes, voters included.</param>
/// <param name="leader">The name of this node.</param>
/// <param name="replaceAfter">See <see cref="NodeOptions.ReplaceAfter"/>.</param>
internal sealed class VoterPlanner(
    IReadOnlyCollection<string> voters, IReadOnlyCollection<NodeInfo> nodes, string leader, TimeSpan replaceAfter)
{
    /// <summary>After this many failed promotions, a candidate yields to the others.</summary>
    private const int AttemptsPerTurn = 3;

    private enum State
    {
        Live,

        /// <summary>The voter is not answering, and is expected back.</summary>
        Down,

        /// <summary>It is shutting down, or has. An orchestrator does not say whether for a restart or a scale-down.</summary>
        Stopped,

        /// <summary>It has been down for longer than <c>--replace-after</c>.</summary>
        Dead,

        /// <summary>It has lost its log, so it can return only as a new node.</summary>
        Wiped,

        /// <summary>An operator has asked for its removal.</summary>
        Unwanted,

        /// <summary>It has asked for its own removal, and is about to stop.</summary>
        Leaving,
    }

    /// <summary>The IDs of the nodes that may report an empty log without having lost one.</summary>
    public IReadOnlyCollection<string> BootstrapIds { get; init; } = [];

    /// <summary>Failed promotions, by node ID.</summary>
    public IReadOnlyDictionary<string, int>? Failures { get; init; }

    /// <summary>The names of the voters that an operator wants removed.</summary>
    public IReadOnlyCollection<string> Unwanted { get; init; } = [];

    /// <summary>The names of the voters that raft cannot reach, whether or not they can reach the leader.</summary>
    public IReadOnlyCollection<string> Unresponsive { get; init; } = [];

    /// <summary>The memory that a candidate needs for the queue.</summary>
    public long QueueBytes { get; init; }

    private ILookup<string, NodeInfo> ByName => field ??= nodes.ToLookup(node => VoterName.Of(node.Member));

    private ILookup<State, string> ByState => field ??= voters.ToLookup(StateOf);

    /// <summary>The workers that can be promoted, best first.</summary>
    private NodeInfo[] Spares => field ??= FindSpares();

    private int Live => ByState[State.Live].Count();

    /// <summary>Returns the next change, or null if none is needed or none is safe.</summary>
    public VoterChange? Plan() => PlanDueRemoval() ?? PlanUsefulRemoval() ?? PlanPromotion();

    /// <summary>Removes a voter that will not return. Those that are down go first, while the leaving ones still vote.</summary>
    private VoterChange? PlanDueRemoval()
    {
        string[] leaving = [.. ByState[State.Leaving].OrderBy(IsAnswering)];
        string[] due = [.. ByState[State.Wiped], .. ByState[State.Unwanted], .. leaving];
        if (due.Length == 0)
        {
            return null;
        }

        int stillVoting = leaving.Count(voter => voter != due[0] && IsAnswering(voter));
        bool isSafeNow = HasMajority(voters.Count - 1, Live + stillVoting);
        bool isSafeAtTheEnd = HasMajority(voters.Count - due.Length, Live);
        return isSafeNow && isSafeAtTheEnd ? Remove(due[0]) : null;
    }

    /// <summary>
    /// Removing voters that are down can raise the fault tolerance: five with two down tolerate no further failure, but three
    /// tolerate one. Spares take the place only of dead ones, or every restart would copy the queue to another node.
    /// </summary>
    private VoterChange? PlanUsefulRemoval()
    {
        if (!HasMajority(voters.Count - 1, Live))
        {
            return null;
        }

        string[] removable = [.. ByState[State.Dead], .. ByState[State.Stopped]];
        int promotions = CountPromotions(voters.Count);
        int toleranceOtherwise = RaftSettings.ToleranceOf(voters.Count + promotions, Live + promotions);
        for (int removals = 1; removals <= removable.Length; removals++)
        {
            int replacements = removals <= ByState[State.Dead].Count() ? CountPromotions(voters.Count - removals) : 0;
            int size = voters.Count - removals + replacements;
            if (size >= RaftSettings.BootstrapVoters && RaftSettings.ToleranceOf(size, Live + replacements) > toleranceOtherwise)
            {
                return Remove(removable[0]);
            }
        }

        return null;
    }

    private VoterChange? PlanPromotion() => CountPromotions(voters.Count) > 0 && HasMajority(voters.Count + 1, Live + 1)
        ? new VoterChange(Spares[0].Member, RemovalReason: null)
        : null;

    /// <summary>How many spares would join this many voters. A fifth always helps, because it needs no larger majority.</summary>
    private int CountPromotions(int size)
    {
        // A machine that returns without its disk is a new node, and for a few seconds the old one still looks alive.
        int machines = voters.SelectMany(voter => ByName[voter]).Where(voter => voter.IsWillingToVote).Concat(Spares)
            .DistinctBy(node => node.Member.Address).Count();
        bool isLarge = size > RaftSettings.BootstrapVoters || machines >= RaftSettings.MaxVoters;
        int target = isLarge ? RaftSettings.MaxVoters : RaftSettings.BootstrapVoters;
        return Math.Clamp(target - size, 0, Spares.Length);
    }

    private static bool HasMajority(int size, int live) => RaftSettings.ToleranceOf(size, live) >= 0;

    private NodeInfo? Find(string name) => ByName[name].FirstOrDefault();

    private bool IsAnswering(string voter) =>
        Find(voter) is { IsConnected: true, IsUnreachable: false } && !Unresponsive.Contains(voter);

    private State StateOf(string voter) => Find(voter) switch
    {
        // The leader never removes itself.
        { Member.Draining: true } when voter == leader => State.Down,
        _ when voter == leader => State.Live,
        null => State.Down,
        var node when HasLostLog(voter, node) => State.Wiped,
        _ when Unwanted.Contains(voter) => State.Unwanted,
        { IsUnreachable: false, Member.IsLeaving: true } => State.Leaving,
        var node when node.Downtime > replaceAfter => State.Dead,
        { Member.Draining: true } => State.Stopped,
        _ => IsAnswering(voter) ? State.Live : State.Down,
    };

    private bool HasLostLog(string voter, NodeInfo node)
    {
        if (!node.IsUnreachable)
        {
            return node.Member.AwaitsAdmission && !BootstrapIds.Contains(node.Member.Id);
        }

        // A voter may crash before it has persisted its membership. If another node has taken over its address since, a new
        // leader knows the voter only by name.
        return nodes.Any(other => other is { IsUnreachable: false, Member.AwaitsAdmission: true }
            && (other.Member.Address == node.Member.Address || node.Member.Address == voter));
    }

    private NodeInfo[] FindSpares()
    {
        Member[] known = [.. voters.SelectMany(voter => ByName[voter]).Select(voter => voter.Member)];
        return
        [
            .. nodes.Where(node => node.IsWillingToVote && !voters.Contains(VoterName.Of(node.Member)))
                .Where(node => !HasAddressOfLiveVoter(node))
                .Where(node => Candidates.FindDisqualification(node.Member, known, QueueBytes) is null)
                .OrderBy(node => (Failures?.GetValueOrDefault(node.Member.Id) ?? 0) / AttemptsPerTurn)
                .ThenBy(node => known.Count(voter => voter.Zone == node.Member.Zone))
                .ThenBy(node => node.Member.Address, StringComparer.Ordinal),
        ];
    }

    /// <summary>A machine that has just lost its data must wait until its old self counts as wiped. Once it is admitted, nothing
    /// shows that any more.</summary>
    private bool HasAddressOfLiveVoter(NodeInfo spare) => spare.Member.AwaitsAdmission
        && voters.Select(Find).Any(voter => voter is { IsUnreachable: false } && voter.Member.Address == spare.Member.Address);

    private VoterChange Remove(string voter)
    {
        NodeInfo node = Find(voter)!;
        return new VoterChange(node.Member, StateOf(voter) switch
        {
            State.Wiped => "it came back without its log",
            State.Unwanted => "an operator asked for it",
            State.Leaving => "it is leaving",
            State.Stopped => "it has shut down, and the cluster is safer without it",
            _ => $"it was unreachable for {HumanFormat.Count((long)node.Downtime.TotalSeconds, "second")}",
        });
    }
}

/// <summary>A removal if it has a reason; otherwise a promotion.</summary>
internal sealed record VoterChange(Member Node, string? RemovalReason);
