using JobNode.Client.Protocol;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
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
    /// <summary>The protocol of version 0.14, the oldest that may share a cluster with this version.</summary>
    public const uint Oldest = 8;

    public const uint LeasesAndProofs = 3;

    /// <summary>The Change and Pause commands.</summary>
    public const uint BulkChanges = 4;

    /// <summary>Command.jump_ms.</summary>
    public const uint TimeJumps = 5;

    /// <summary>The NameClients command, and all fields that it enables.</summary>
    public const uint NamedClients = 6;

    /// <summary>Command.enqueue_with_hash. Each function has its own gate, <see cref="HashFunction.Protocol"/>.</summary>
    public const uint HashFunctions = 7;

    /// <summary>Command.enqueue_file, add_sender and remove_sender.</summary>
    public const uint Files = 8;

    /// <summary>Command.use_fair_limits.</summary>
    public const uint FairLimits = 8;

    /// <summary>Command.begin_run, finish_run and supersede, and Job.run.</summary>
    public const uint Runs = 9;

    /// <summary>Job.result.</summary>
    public const uint CheapChains = 9;

    /// <summary>Command.enqueue_files.</summary>
    public const uint FileRows = 10;

    /// <summary>Command.evict_cancelled.</summary>
    public const uint EarlyEviction = 11;

    /// <summary>Command.begin_sending, replace and finish_sending.</summary>
    public const uint Replacing = Run.CurrentProtocol;

    /// <summary>The node knows the <see cref="VersionMarker"/>, and names its voters in a greeting.</summary>
    public const uint VersionMarkers = 13;

    /// <summary>Command.bury.</summary>
    public const uint Tombstones = 14;

    /// <summary>Command.change_rules.</summary>
    public const uint Config = 15;

    /// <summary>Command.nack.</summary>
    public const uint Nacks = 16;

    /// <summary>Command.nack_ahead.</summary>
    public const uint RetriesAhead = 17;

    /// <summary>Command.expire_tombstones.</summary>
    public const uint TombstoneExpiry = 17;

    /// <summary>Job.is_secret.</summary>
    public const uint SecretJobs = 18;

    /// <summary>Command.expire_short.</summary>
    public const uint LongResults = 18;

    /// <summary>The protocol that this version supports (Member.protocol).</summary>
    public const uint Current = JobStateMachine.Protocol;

    /// <summary>The oldest supported version that has a protocol.</summary>
    public static Version VersionOf(uint protocol) => protocol switch
    {
        <= Oldest => new(0, 14),
        Runs => new(0, 18),
        FileRows => new(0, 19),
        EarlyEviction => new(0, 20),
        Replacing => new(0, 22),
        VersionMarkers => new(0, 23),
        Tombstones => new(0, 24),
        Config => new(0, 26),
        Nacks => new(0, 28),
        RetriesAhead => new(0, 30),
        _ => JobStateMachine.ProtocolVersion,
    };

    /// <summary>The version that the marker of data with this protocol names; null if every supported version can read it.
    /// </summary>
    public static Version? MarkerFor(uint protocol) => protocol > Oldest ? VersionOf(Math.Max(protocol, VersionMarkers)) : null;

    /// <summary>Returns a point-in-time view of a state, whose header names the version that it needs.</summary>
    public static JobSnapshot ToSnapshot(JobTables tables) =>
        new(tables, new SnapshotHeader { NeededVersion = VersionOf(RequiredBy(tables)).ToString() });

    /// <summary>Like <see cref="ToSnapshot"/>, but without the secret jobs. A version that knows no nacks can read it too, and
    /// loses only the delays.</summary>
    /// <param name="tables">The state.</param>
    /// <param name="origin">Further fields of the header.</param>
    public static JobSnapshot ToBackup(JobTables tables, SnapshotHeader origin) =>
        new(tables, new(origin) { NeededVersion = VersionOf(RequiredByBackupOf(tables)).ToString() }, isBackup: true);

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

    /// <summary>The protocol that all voters must support before a command is proposed; 0 if any will do.</summary>
    public static uint RequiredBy(Command command) => command.KindCase switch
    {
        Kind.Enqueue or Kind.Complete or Kind.Checkpoint or Kind.Recall or Kind.Expire or Kind.Quarantine or Kind.Release
            or Kind.CancelBatch or Kind.RewindClock => 0,
        Kind.Cancel => command.IsConfined ? NamedClients : 0,
        Kind.Pull => command.Pull.Owner is { IsPreference: false } ? NamedClients : 0,
        Kind.Lease => command.Lease.Pull.Owner is { IsPreference: false } ? NamedClients : LeasesAndProofs,
        Kind.Acknowledgement => command.IsConfined ? NamedClients : LeasesAndProofs,
        Kind.EnqueueWithProof => LeasesAndProofs,
        Kind.Change or Kind.Pause or Kind.Resume => BulkChanges,
        Kind.JumpMs => TimeJumps,
        Kind.NameClients => NamedClients,
        Kind.EnqueueWithHash => Math.Max(HashFunctions, RequiredBy(command.EnqueueWithHash)),
        Kind.EnqueueFile => Math.Max(Files, RequiredBy(command.EnqueueFile)),
        Kind.EnqueueFiles => Math.Max(FileRows, RequiredBy(command.EnqueueFiles.Settings)),
        Kind.AddSender or Kind.RemoveSender => Files,
        Kind.BeginRun or Kind.FinishRun or Kind.Supersede => Runs,
        Kind.EvictCancelled => EarlyEviction,
        Kind.BeginSending or Kind.Replace or Kind.FinishSending => Replacing,
        Kind.Bury => Tombstones,
        Kind.ChangeRules => Config,
        Kind.Nack => Nacks,
        Kind.NackAhead => RetriesAhead,
        Kind.ExpireTombstones => TombstoneExpiry,
        Kind.ExpireShort => LongResults,
        Kind.UseFairLimits => FairLimits,
        _ => throw new InvariantException($"the protocol of {command.KindCase} is not declared"),
    };

    /// <summary>The protocol that a new job needs: that of the newest field that it sets.</summary>
    public static uint RequiredBy(Job job)
    {
        uint fields = job switch
        {
            { IsSecret: true } => SecretJobs,
            { Run.IsEmpty: false } => Runs,
            { Result.IsEmpty: false } => CheapChains,
            { SourceKey: not 0 } => Files,
            { HasProof: true } => LeasesAndProofs,
            _ => 0,
        };
        return Math.Max(HashFunction.Of(job.Hash).Protocol, fields);
    }

    /// <summary>
    /// Returns the oldest command that carries all of a job. The last two read every field, so a new field needs a protocol, but
    /// no command of its own. The command names that protocol, so a voter that was downgraded below it stops.
    /// </summary>
    public static Command ToEnqueue(Job job) => RequiredBy(job) switch
    {
        0 => new() { Enqueue = job },
        LeasesAndProofs => new() { EnqueueWithProof = job, Protocol = LeasesAndProofs },
        var required when job.SourceKey == 0 => new() { EnqueueWithHash = job, Protocol = required },
        var required => new() { EnqueueFile = job, Protocol = required },
    };

    /// <summary>Returns one command for all files, or one for each if the voters' protocol is too old for that.</summary>
    public static IEnumerable<Command> ToEnqueues(FileJobs files, uint protocol)
    {
        if (protocol < FileRows)
        {
            return Enumerable.Range(0, files.Count).Select(i => ToEnqueue(files.ToJob(i)));
        }

        return [new Command { EnqueueFiles = files, Protocol = Math.Max(FileRows, RequiredBy(files.Settings)) }];
    }

    /// <summary>The protocol that a state already uses.</summary>
    public static uint RequiredBy(JobTables tables) => tables switch
    {
        { SecretBatches.Keys.Count: > 0 } => SecretJobs,
        { Deliveries.Leases.HasRetriesAhead: true } => Math.Max(RetriesAhead, RequiredByBackupOf(tables)),
        { Deliveries.Leases.HasNacks: true } => Math.Max(Nacks, RequiredByBackupOf(tables)),
        _ => RequiredByBackupOf(tables),
    };

    /// <summary>The protocol that a state uses, apart from its nacks and secret jobs.</summary>
    public static uint RequiredByBackupOf(JobTables tables)
    {
        uint features = tables switch
        {
            { Config.IsEmpty: false } => Config,
            { Jobs.Tombstones.Records.Count: > 0 } => Tombstones,
            { Runs.NeedsCurrentProtocol: true } => Replacing,
            { Runs.LastNumber: > 0 } => Runs,
            { LegacyRules.HasFairLimits: true } => FairLimits,
            { Senders.Count: > 0 } => Files,
            { LegacyRules.HasNamedClients: true } => NamedClients,
            { LegacyRules.UsesPauses: true } => BulkChanges,
            { LegacyRules.UsesLeases: true } => LeasesAndProofs,
            _ => 0,
        };
        return tables.Jobs.Functions.Select(kind => HashFunction.Of(kind).Protocol).Append(features).Max();
    }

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
}
