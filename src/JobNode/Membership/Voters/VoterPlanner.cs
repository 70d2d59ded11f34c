using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Storage;

namespace JobNode.Membership.Voters;

/// <summary>
/// Chooses the next change of the voters, from what the leader knows at one moment. No change leaves the voters without a live
/// majority. Any promotion may fail, so a voter that may return is removed only if removals alone raise the fault tolerance. A
/// replacement therefore begins with the promotion. For example, three voters with one lost become four, which still tolerate no
/// further failure. Removing the lost one then leaves three live voters, which tolerate one.
/// </summary>
/// <param name="voters">The names of the voters.</param>
/// <param name="nodes">All nodes, voters included.</param>
/// <param name="leader">The name of this node.</param>
/// <param name="replaceAfter">See <see cref="NodeOptions.ReplaceAfter"/>.</param>
internal sealed class VoterPlanner(
    IReadOnlyCollection<string> voters, IReadOnlyCollection<NodeInfo> nodes, string leader, TimeSpan replaceAfter)
{
    /// <summary>After this many failed promotions, a candidate yields to the others.</summary>
    public const int AttemptsPerTurn = 3;

    private enum State
    {
        Live,

        /// <summary>The voter is not answering or not storing entries, and is expected back.</summary>
        Down,

        /// <summary>It is shutting down, or has. An orchestrator does not say whether for a restart or a scale-down.</summary>
        Stopped,

        /// <summary>It has been down for longer than <c>--replace-after</c>, whether or not its process runs.</summary>
        Lost,

        /// <summary>It has lost its log, so it can return only as a new node.</summary>
        Wiped,

        /// <summary>An operator has asked for its removal.</summary>
        Unwanted,

        /// <summary>It has asked for its own removal, and is about to stop.</summary>
        Leaving,
    }

    /// <summary>The IDs of the nodes that bootstrapped the cluster. Each is listed as a voter before it has a log, so its report
    /// of an empty log does not mean that it has lost one.</summary>
    public IReadOnlyCollection<string> BootstrapIds { get; init; } = [];

    /// <summary>Failed promotions, by node ID.</summary>
    public IReadOnlyDictionary<string, FailedPromotion>? Failures { get; init; }

    /// <summary>The names of the voters that an operator wants removed.</summary>
    public IReadOnlyCollection<string> Unwanted { get; init; } = [];

    /// <summary>The names of the voters that raft cannot reach, whether or not they can reach the leader.</summary>
    public IReadOnlyCollection<string> Unresponsive { get; init; } = [];

    /// <summary>The memory that a candidate needs for the queue.</summary>
    public long QueueBytes { get; init; }

    /// <summary>The voter whose successor has just been promoted, or null. It goes even if it has recovered since.</summary>
    public string? Superseded { get; init; }

    /// <summary>The voter that a promotion would replace, or null.</summary>
    public string? LostVoter => ByState[State.Lost].FirstOrDefault();

    private ILookup<string, NodeInfo> ByName => field ??= nodes.ToLookup(node => VoterName.Of(node.Member));

    private ILookup<State, string> ByState => field ??= voters.ToLookup(StateOf);

    /// <summary>The workers that can be promoted, best first.</summary>
    private NodeInfo[] Spares => field ??= FindSpares();

    /// <summary>The spares that would not lower the cluster's room for jobs, best first.</summary>
    private NodeInfo[] LargeSpares => field ??= [.. Spares.Where(spare => !LowersRoom(spare))];

    /// <summary>The voters with whose room for jobs a spare's is compared. Those that do not answer are left out, so that a small
    /// voter that is lost does not make an equally small spare look large enough.</summary>
    private Member[] AnsweringVoters => field ??= [.. voters.Where(IsAnswering).Select(voter => Find(voter)!.Member)];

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
    /// Removes a voter that is down if that raises the fault tolerance: five voters with two down tolerate no further failure,
    /// but the remaining three tolerate one. A voter that was shut down cleanly stays if promoting a spare would gain as much. It
    /// may only be restarting, and after a removal it would have to copy the whole queue again.
    /// </summary>
    private VoterChange? PlanUsefulRemoval()
    {
        if (!HasMajority(voters.Count - 1, Live))
        {
            return null;
        }

        string[] lost = [.. ByState[State.Lost]];
        int tolerance = RaftSettings.ToleranceOf(voters.Count, Live);
        if (ToleranceWithout(lost.Length) > tolerance)
        {
            return Remove(lost[0]);
        }

        if (voters.Count > RaftSettings.BootstrapVoters && ChooseSpares().Any(spare => FailedTurnsOf(spare) == 0))
        {
            // Removals must beat the tolerance that a promotion would give. The spare would become the fifth voter, or replace
            // one of five, so there would be five voters, with one more alive than now.
            tolerance = RaftSettings.ToleranceOf(RaftSettings.MaxVoters, Live + 1);
        }

        string[] removable = [.. lost, .. ByState[State.Stopped]];
        return ToleranceWithout(removable.Length) > tolerance ? Remove(removable[0]) : null;
    }

    /// <summary>The fault tolerance after up to this many removals of voters that are down. Three voters always stay.</summary>
    private int ToleranceWithout(int removals)
    {
        int smallest = Math.Min(voters.Count, RaftSettings.BootstrapVoters);
        return RaftSettings.ToleranceOf(Math.Max(smallest, voters.Count - removals), Live);
    }

    private VoterChange? PlanPromotion() => ChooseSpares() is [var best, ..] && HasMajority(voters.Count + 1, Live + 1)
        ? new VoterChange(best.Member, RemovalReason: null)
        : null;

    /// <summary>Returns the spares among which the next voter is chosen, best first; none if there are enough voters.</summary>
    private NodeInfo[] ChooseSpares()
    {
        if (voters.Count < RaftSettings.BootstrapVoters || LostVoter is not null)
        {
            return Spares;
        }

        // Count the machines that could vote by address, not by node. A machine that returns without its disk is a new node, and
        // would count twice for the few seconds in which the old one still looks alive.
        int machines = voters.SelectMany(voter => ByName[voter]).Where(voter => voter.IsWillingToVote).Concat(LargeSpares)
            .DistinctBy(node => node.Member.Address).Count();

        // Three voters grow only if there are machines for five. Four always take a fifth, since both need a majority of three.
        bool isLarge = voters.Count > RaftSettings.BootstrapVoters || machines >= RaftSettings.MaxVoters;
        return isLarge && voters.Count < RaftSettings.MaxVoters ? LargeSpares : [];
    }

    private static bool HasMajority(int size, int live) => RaftSettings.ToleranceOf(size, live) >= 0;

    private NodeInfo? Find(string name) => ByName[name].FirstOrDefault();

    private bool IsAnswering(string voter) =>
        Find(voter) is { IsConnected: true, IsUnreachable: false } node && node.Stall < VoterProgress.Timeout
        && !Unresponsive.Contains(voter);

    private bool LowersRoom(NodeInfo spare) => Candidates.LowersRoom(spare.Member, AnsweringVoters);

    /// <summary>How often a spare has had to yield to the others.</summary>
    private int FailedTurnsOf(NodeInfo spare) => (Failures?.GetValueOrDefault(spare.Member.Id)?.Attempts ?? 0) / AttemptsPerTurn;

    private State StateOf(string voter) => Find(voter) switch
    {
        // The leader never removes itself.
        { Member.Draining: true } when voter == leader => State.Down,
        _ when voter == leader => State.Live,
        null => State.Down,
        var node when HasLostLog(voter, node) => State.Wiped,
        _ when Unwanted.Contains(voter) => State.Unwanted,
        { IsUnreachable: false, Member.IsLeaving: true } => State.Leaving,
        var node when node.Downtime > replaceAfter || voter == Superseded => State.Lost,

        // A voter whose log has forked may hold the only copy of some jobs, so an operator must decide.
        { Member.Conflict: "" } node when node.Stall > replaceAfter => State.Lost,
        var node when node.Member.SnapshotFailureSeconds > replaceAfter.TotalSeconds => State.Lost,
        { Member.Draining: true } => State.Stopped,
        _ => IsAnswering(voter) ? State.Live : State.Down,
    };

    private bool HasLostLog(string voter, NodeInfo node)
    {
        if (!node.IsUnreachable)
        {
            return node.Member.AwaitsPreparation && !BootstrapIds.Contains(node.Member.Id);
        }

        // An unreachable voter has lost its log if an empty node now runs at its address. The same is assumed if its address is
        // unknown, so that its name stands in for it, and any empty node is connected. That happens if a voter crashes before it
        // has persisted its membership and another node takes over its address: a new leader then knows the voter only by name.
        return nodes.Any(other => other is { IsUnreachable: false, Member.AwaitsPreparation: true }
            && (other.Member.Address == node.Member.Address || node.Member.Address == voter));
    }

    private NodeInfo[] FindSpares()
    {
        Member[] known = [.. voters.SelectMany(voter => ByName[voter]).Select(voter => voter.Member)];
        return
        [
            // A node that still takes itself for a voter has been removed, and can return only as a new one.
            .. nodes.Where(node => node.IsWillingToVote && !node.Member.IsVoter && !voters.Contains(VoterName.Of(node.Member)))
                .Where(node => !HasAddressOfLiveVoter(node))
                .Where(node => Candidates.FindDisqualification(node.Member, known, QueueBytes) is null)
                .OrderBy(FailedTurnsOf)
                .ThenByDescending(node => LowersRoom(node) ? Candidates.RoomOf(node.Member) : long.MaxValue)
                .ThenBy(node => known.Count(voter => voter.Zone == node.Member.Zone))
                .ThenBy(node => node.Member.Address, StringComparer.Ordinal),
        ];
    }

    /// <summary>
    /// Whether an empty spare has the address of a voter that still looks alive, as when that machine has just lost its data. The
    /// spare must wait until that voter counts as wiped. Its report of an empty log is the only evidence for that
    /// (<see cref="HasLostLog"/>), and ends once the leader prepares it for promotion.
    /// </summary>
    private bool HasAddressOfLiveVoter(NodeInfo spare) => spare.Member.AwaitsPreparation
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
            _ when node.Downtime > replaceAfter => $"it was unreachable for {SecondsOf(node.Downtime)}",
            _ when node.Stall > replaceAfter => $"it has stored no entries for {SecondsOf(node.Stall)}",
            _ when node.Member.HasSnapshotFailureSeconds => "it cannot write its snapshot",
            _ => "it recovered only after its successor had caught up",
        });

        static string SecondsOf(TimeSpan time) => HumanFormat.Count((long)time.TotalSeconds, "second");
    }
}

/// <summary>How often a worker's promotion has failed, and why it last did, with the remedy.</summary>
internal sealed record FailedPromotion(int Attempts, string Reason);

/// <summary>A removal if it has a reason; otherwise a promotion.</summary>
internal sealed record VoterChange(Member Node, string? RemovalReason);
