using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Settings;

namespace JobNode.Membership.Voters;

/// <summary>
/// Advises the operator of a cluster without a quorum. It distinguishes voters that are only down, and should be started, from
/// voters that have lost their data. It also chooses the one voter on which to run <c>jobnode recover</c>.
/// </summary>
/// <param name="Self">This voter's address and the end of its log, as it reports them to the others.</param>
/// <param name="VoterAddresses">The last known addresses of all voters.</param>
/// <param name="Commands">Builds the suggested command lines for this voter's data directory.</param>
/// <param name="Remedies">The advice that fits how the cluster was set up: by <c>jobnode init</c>, or by flags.</param>
internal sealed record QuorumAdvice(
    GreetReply Self, IReadOnlyList<string> VoterAddresses, NodeCommands Commands, Remedies Remedies)
{
    /// <summary>Returns what a voter says about a lost quorum, for a node that cannot tell by itself; otherwise null.</summary>
    public static Condition? Relay(IEnumerable<GreetReply?> replies)
    {
        GreetReply? survivor = FindNewest(replies.OfType<GreetReply>()
            .Where(reply => reply.IsMember && ConditionTable.Find(reply.Condition) == ConditionKind.QuorumLost));
        return survivor is null ? null : new(ConditionKind.QuorumLost, $"{survivor.Address} reports: {survivor.NotReadyReason}");
    }

    /// <param name="survivors">The other voters that answer and can use their data. They are too few.</param>
    /// <param name="others">All other nodes that answer.</param>
    public Condition Describe(GreetReply[] survivors, GreetReply[] others)
    {
        // A voter has lost its data if a node without usable data answers at its address. The address matters, because an
        // ordinary worker has no data either.
        GreetReply[] lost = [.. others.Where(node => VoterAddresses.Contains(node.Address) && HasNoUsableData(node))];
        string? referral = ReferToNewerLog(survivors, lost);
        if (2 * (VoterAddresses.Count - lost.Length) > VoterAddresses.Count)
        {
            string lastResort = referral
                ?? $"use 'jobnode recover' on {Self.Address}: see {Manual.Link("docs/recovery.md#most-voters-are-lost")}.";
            return new(
                ConditionKind.NoQuorum,
                "Too few voters answer. Start the others with their usual flags. If they are running, check that their "
                + "--cluster-listen is open to this node. If all have new addresses, restart this node with those in --peers. "
                + $"Only if their data is lost for good, {lastResort}");
        }

        string problem = lost.Any(node => node.IsHalted)
            ? "have lost their data or cannot use it"
            : "came back without their data";
        return new(
            ConditionKind.QuorumLost,
            $"{lost.Length} of {VoterAddresses.Count} voters {problem}, so the cluster has lost its quorum. To continue with the "
            + $"jobs, {referral ?? DescribeRecovery()}");
    }

    private static bool HasNoUsableData(GreetReply node) => node.IsHalted || (!node.IsMember && node.Leader.Length == 0);

    /// <summary>Compares logs as raft does. All survivors must choose the same one, or there would be two clusters.</summary>
    private static GreetReply? FindNewest(IEnumerable<GreetReply> voters) => voters
        .OrderByDescending(voter => (voter.LastTerm, voter.LastIndex))
        .ThenBy(voter => voter.Address, StringComparer.Ordinal)
        .FirstOrDefault();

    /// <summary>Returns null if this voter is the one to recover from.</summary>
    private string? ReferToNewerLog(GreetReply[] survivors, GreetReply[] lost)
    {
        GreetReply newest = FindNewest(survivors.Append(Self))!;
        if (lost.MaxBy(node => node.CommitIndex) is { } halted && halted.CommitIndex > newest.LastIndex)
        {
            return $"follow 'jobnode status' on {halted.Address}. It has halted, but has entries that the intact voters lack.";
        }

        if (newest.Address != Self.Address)
        {
            return $"follow 'jobnode status' on {newest.Address}, which has the newest log. Never run 'jobnode recover' on two "
                + "nodes.";
        }

        return null;
    }

    private string DescribeRecovery() =>
        $"stop all nodes, run '{Commands.Line("recover")} --yes' on {Self.Address}, and start that node. If that "
        + $"has worked, empty the data directory of each other voter, and {Remedies.StartEmpty}; workers only need a start.";
}
