using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>
/// Decides what may be written to the log now. Nodes do not understand what later versions have added to the commands: they stop
/// there, or their state differs from then on. So an addition waits until all voters understand it, even those that are away,
/// whose protocol the others keep on disk (<see cref="AddressBook"/>). Workers keep no log, and get a vote only if they
/// understand as much as the voters.
/// </summary>
/// <remarks>
/// Whoever adds something to the commands raises <see cref="Current"/>, gives the addition a name here, and asks
/// <see cref="VoterSet.Supports"/> before proposing it. Fields that only inform people, such as Pull.client, need not wait: earlier
/// versions ignore them, because neither outcomes nor the digest depend on them.
/// </remarks>
internal static class LogProtocol
{
    /// <summary>The protocol of version 0.6, the oldest that may run in one cluster with this version.</summary>
    public const uint Oldest = 3;

    public const uint LeasesAndProofs = 3;

    /// <summary>Change, Pause.</summary>
    public const uint BulkChanges = 4;

    /// <summary>Command.jump_ms.</summary>
    public const uint TimeJumps = 5;

    /// <summary>What this version understands (Member.protocol).</summary>
    public const uint Current = 5;

    /// <summary>Notes in the leader's report what may be written.</summary>
    /// <param name="report">Has all nodes.</param>
    /// <param name="learner">The name of the node that is about to get a vote, or null.</param>
    /// <param name="required">What the state already needs (<see cref="RequiredBy"/>), which then all voters understand.</param>
    public static void Negotiate(Report report, string? learner, uint required)
    {
        Member[] voters = [.. report.Members.Where(member => member.IsVoter || VoterName.Of(member) == learner)];
        uint common = voters.Length == 0 ? 0 : voters.Min(voter => voter.Protocol);
        report.Totals.Protocol = Math.Max(common, required);
        report.Totals.Outdated = voters.FindOutdated();
    }

    public static uint RequiredBy(JobTables tables) =>
        tables.UsesPauses ? BulkChanges : tables.UsesLeases ? LeasesAndProofs : 0;

    /// <summary>Whether this node understands everything that these voters may have in their logs.</summary>
    public static bool MayJoin(Member node, IEnumerable<Member> voters) =>
        node.Protocol >= voters.Select(voter => voter.Protocol).Where(protocol => protocol > 0).DefaultIfEmpty().Min();

    /// <summary>Explains why a node is too old to run beside this one; null if it is not.</summary>
    public static string? FindIncompatibility(Member node) => node.Version.Length == 0 || node.Protocol >= Oldest ? null
        : $"it runs jobnode {node.Version}, and rolling upgrades only work from 0.6 on. Stop all nodes, upgrade them, and start "
            + "them again. No data is lost.";

    /// <summary>Names a node that does not understand everything that this version does; empty if there is none.</summary>
    public static string FindOutdated(this IEnumerable<Member> members) =>
        members.MinBy(member => member.Protocol) is not { Protocol: < Current } oldest ? ""
        : oldest.Version.Length == 0 ? $"{oldest.Address}, which has not reported its version yet"
        : $"{(oldest.ApiAddress.Length == 0 ? oldest.Address : oldest.ApiAddress)}, which runs jobnode {oldest.Version}";
}
