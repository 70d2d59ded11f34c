using JobNode.Client.Protocol;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Transport;
using Kind = JobNode.Protocol.Command.KindOneofCase;

namespace JobNode.Raft;

/// <summary>
/// Feature gates for the log during rolling upgrades. An older voter stops at an unknown command, and silently diverges on an
/// unknown field. So a feature is used only once all voters support it, including unreachable ones, whose protocol versions the
/// others persist (<see cref="AddressBook"/>). Recording the version in the log would be simpler, but would rule out downgrades.
/// Workers have no log, and are promoted only if they support as much as the voters.
/// </summary>
/// <remarks>
/// To add a command or a job field, increment <see cref="Current"/>, name the feature here, and add it to <see cref="VersionOf"/>
/// and to each RequiredBy that it concerns. Informational fields such as Pull.client need no gate, because neither outcomes nor
/// the checksum depend on them. A feature that nobody chooses to use must not raise the version that a backup needs
/// (<see cref="ToBackup"/>).
/// </remarks>
internal static class LogProtocol
{
    /// <summary>
    /// The protocol of <see cref="Upgrades.Oldest"/>. Its features need no gates, since <see cref="ProtocolFloor"/> covers them.
    /// </summary>
    public const uint Oldest = 18;

    /// <summary>What all data of this version needs, even if it uses no later feature.</summary>
    public const uint BaseFormat = 17;

    /// <summary>Job.is_secret.</summary>
    public const uint SecretJobs = 18;

    /// <summary>Command.expire_short.</summary>
    public const uint LongResults = 18;

    /// <summary>Job.continues, Command.expire_sparing_chains and Command.bury_sparing_chains.</summary>
    public const uint CancelledChains = 19;

    /// <summary>ChainState.is_rechecked, which only runners read.</summary>
    public const uint Rechecks = 19;

    /// <summary>The first protocol whose leaders accept the streams of devices.</summary>
    public const uint Devices = 19;

    /// <summary>The protocol that this version supports (Member.protocol).</summary>
    public const uint Current = JobStateMachine.Protocol;

    /// <summary>The oldest version that has a protocol, or the base format. Markers, snapshots and backups name it.</summary>
    public static Version VersionOf(uint protocol) => protocol switch
    {
        <= BaseFormat => new(0, 30),
        SecretJobs => new(0, 35),
        _ => JobStateMachine.ProtocolVersion,
    };

    /// <summary>Returns a point-in-time view of a state, whose header names the version that it needs.</summary>
    public static JobSnapshot ToSnapshot(JobTables tables) =>
        new(tables, new SnapshotHeader { NeededVersion = VersionOf(RequiredBy(tables)).ToString() });

    /// <summary>Like <see cref="ToSnapshot"/>, but without the secret jobs.</summary>
    /// <param name="tables">The state.</param>
    /// <param name="origin">Further fields of the header.</param>
    public static JobSnapshot ToBackup(JobTables tables, SnapshotHeader origin) =>
        new(tables, new(origin) { NeededVersion = VersionOf(RequiredByFunctionsOf(tables)).ToString() }, isBackup: true);

    /// <summary>Sets the protocol in the leader's report to max(required, the lowest protocol of the voters and the
    /// learner).</summary>
    /// <param name="report">The full report, with all nodes.</param>
    /// <param name="learner">The name of the node that is being promoted, or null.</param>
    /// <param name="required">The protocol that the state already uses (<see cref="RequiredBy(JobTables)"/>), which all
    /// voters must therefore support.</param>
    public static void Negotiate(Report report, string? learner, uint required)
    {
        Member[] voters = [.. report.Members.Where(member => member.IsVoter || VoterName.Of(member) == learner)];
        uint common = voters.Length == 0 ? 0 : voters.Min(voter => voter.Protocol);

        // A voter below Oldest can return only upgraded, so the others need not wait for it. But while such voters are the
        // majority, their cluster may still be running, and must remain able to read its log.
        if (voters.Count(voter => voter.Protocol >= Oldest) > voters.Length / 2)
        {
            common = Math.Max(common, Oldest);
        }

        report.Totals.Protocol = Math.Max(common, required);
        report.Totals.Outdated = voters.FindOutdated();
    }

    /// <summary>The protocol that a voter needs to apply a command; 0 if the base format is enough.</summary>
    public static uint RequiredBy(Command command) => command.KindCase switch
    {
        Kind.EnqueueWithHash or Kind.EnqueueFile or Kind.EnqueueFiles => RequiredBy(command.NewJobSettings!),
        > Kind.None and <= Kind.ExpireTombstones => 0,
        Kind.ExpireShort => LongResults,
        Kind.ExpireSparingChains or Kind.BurySparingChains => CancelledChains,
        _ => throw new InvariantException($"the protocol of {command.KindCase} is not declared"),
    };

    /// <summary>The protocol that a new job needs: that of the newest field that it sets.</summary>
    public static uint RequiredBy(Job job) => Math.Max(HashFunction.Of(job.Hash).Protocol, job switch
    {
        { Continues: true } => CancelledChains,
        { IsSecret: true } => SecretJobs,
        _ => 0,
    });

    /// <summary>The protocol that a state already uses.</summary>
    public static uint RequiredBy(JobTables tables) =>
        Math.Max(RequiredByFunctionsOf(tables), tables.SecretBatches.Keys.Count > 0 ? SecretJobs : 0);

    /// <summary>
    /// These commands read every field of a job, so a new field needs a protocol, but no command of its own. The command names
    /// that protocol, so a voter that was downgraded below it stops.
    /// </summary>
    public static Command ToEnqueue(Job job) => job.SourceKey == 0
        ? new() { EnqueueWithHash = job, Protocol = RequiredBy(job) }
        : new() { EnqueueFile = job, Protocol = RequiredBy(job) };

    /// <inheritdoc cref="ToEnqueue(Job)"/>
    public static Command ToEnqueue(FileJobs files) => new() { EnqueueFiles = files, Protocol = RequiredBy(files.Settings) };

    /// <summary>Whether a node supports every feature that may be in these voters' logs.</summary>
    public static bool MayJoin(Member node, IEnumerable<Member> voters) =>
        node.Protocol >= voters.Select(voter => voter.Protocol).Where(protocol => protocol > 0).DefaultIfEmpty().Min();

    /// <summary>Explains why a node is too old to run beside this one; null if it is not.</summary>
    public static string? FindIncompatibility(Member node) =>
        node.Version.Length == 0 || node.Protocol >= Oldest ? null : Upgrades.DescribeOld(node.Version);

    /// <summary>Describes the node with the oldest protocol; empty if all support <see cref="Current"/>.</summary>
    public static string FindOutdated(this IEnumerable<Member> members)
    {
        Member? oldest = members.MinBy(member => member.Protocol);
        if (oldest is null || oldest.Protocol >= Current)
        {
            return "";
        }

        if (oldest.Version.Length == 0)
        {
            return $"{oldest.Address}, which has not reported its version yet";
        }

        return $"{oldest.Name}, which runs jobnode {oldest.Version}";
    }

    private static uint RequiredByFunctionsOf(JobTables tables) =>
        tables.Jobs.Functions.Select(kind => HashFunction.Of(kind).Protocol).DefaultIfEmpty().Max();
}
