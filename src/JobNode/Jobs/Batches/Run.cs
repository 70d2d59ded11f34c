using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>One attempt of a client to send a source to a batch. See <see cref="Runs"/>, and RunState for the fields.</summary>
/// <remarks>
/// A snapshot reads a frozen copy of this struct while the state changes. So it may read neither <see cref="Jobs"/> nor the
/// totals of <see cref="ClientRuns"/>, which all copies share.
/// </remarks>
internal readonly record struct Run : ITableItem
{
    /// <summary>The <see cref="Protocol"/> of a run that begin_sending has begun.</summary>
    public const uint CurrentProtocol = 12;

    public UInt128 Key { get; init; }

    public ulong Number { get; init; }

    public ClientRuns ClientRuns { get; init; }

    public ulong SourceKey { get; init; }

    public ulong Machine { get; init; }

    /// <summary>The hash of its first file's settings, or zero until a file has joined it.</summary>
    public ulong SettingsHash { get; init; }

    public UInt128 FirstKey { get; init; }

    public long Files { get; init; }

    public long Sent { get; init; }

    public long SupersededJobs { get; init; }

    public long Surplus { get; init; }

    public ulong Successor { get; init; }

    public uint Protocol { get; init; }

    public bool HasOwnKeys { get; init; }

    public bool Replaces { get; init; }

    public bool HasSender { get; init; }

    public bool IsFinished { get; init; }

    public bool IsSuperseded { get; init; }

    public bool IsPinned { get; init; }

    public bool IsReplaced { get; init; }

    public bool IsRepeated { get; init; }

    public bool IsFolder { get; init; }

    public Evictions Evicted { get; init; }

    /// <summary>The totals of its retained jobs. They are rebuilt rather than stored.</summary>
    public BatchTotals Jobs { get; init; }

    public UInt128 Batch => ClientRuns.Batch;

    public string Client => ClientRuns.Client;

    public bool HasSentAll => Sent >= Files;

    public bool HasEnded => IsFinished || IsReplaced;

    /// <summary>A superseded run that is still sending may return to the list when it finishes.</summary>
    public bool IsSupersededForGood => IsSuperseded && HasEnded;

    /// <summary>Whether it counts as sending its source again. One without files says nothing about that source.</summary>
    public bool HasSentSource => IsFinished && !IsSuperseded && SettingsHash != 0;

    /// <summary>
    /// Whether a list can do without its collected results. A single file is a source of its own, which a script that sends each
    /// night's new files never repeats.
    /// </summary>
    public bool IsDispensable => IsRepeated || (IsFinished && IsSingleFile);

    public bool IsSingleFile => Files == 1 && !IsFolder;

    public bool IsIdle => !HasSender && Jobs.Retained == 0;

    /// <summary>Whether it still holds a job for each of its files, none of them cancelled.</summary>
    public bool HasAllJobs => Jobs.Retained - Jobs[JobState.Cancelled] >= Files;

    /// <summary>Whether one of its jobs was cancelled or has expired. A job that another run took over is not lost.</summary>
    public bool HasLostJobs => Jobs[JobState.Cancelled] + Evicted.Count > 0;

    /// <summary>Whether it has jobs, and all are cancelled.</summary>
    public bool IsCancelled => Jobs.Retained > 0 && Jobs[JobState.Cancelled] == Jobs.Retained;

    /// <summary>Whether it has a field that older versions would ignore.</summary>
    public bool NeedsCurrentProtocol => Protocol != 0 || Successor != 0 || IsReplaced;

    /// <summary>False if either machine is unknown. Only the leader asks: no rule of the log reads the machine.</summary>
    public bool IsFromOtherMachineThan(in Run other) => Machine != other.Machine && Machine != 0 && other.Machine != 0;

    public static ulong HashSettings(in JobRecord job) => (ulong)KeyRecord.FingerprintOf(job with { Digest = default });

    public static Run From(RunState state, ClientRuns clientRuns) => new()
    {
        Key = state.Key.ToUInt128(),
        Number = state.Number,
        ClientRuns = clientRuns,
        SourceKey = state.SourceKey,
        Machine = state.Machine,
        SettingsHash = state.Settings,
        FirstKey = state.FirstKey.ToUInt128(),
        Files = state.Files,
        Sent = state.Sent,
        SupersededJobs = state.SupersededJobs,
        Surplus = state.Surplus,
        Successor = state.Successor,
        Protocol = state.Protocol,
        HasOwnKeys = state.HasOwnKeys,
        Replaces = state.Replaces,
        HasSender = state.HasSender,
        IsFinished = state.IsFinished,
        IsSuperseded = state.IsSuperseded,
        IsPinned = state.IsPinned,
        IsReplaced = state.IsReplaced,
        IsRepeated = state.IsRepeated,
        IsFolder = state.IsFolder,
        Evicted = Evictions.From(state.Evicted),
        Jobs = new BatchTotals(),
    };

    public RunState ToState() => new()
    {
        Key = Key.ToBytes(),
        Number = Number,
        BatchKey = Batch.ToBytes(),
        Client = Client,
        SourceKey = SourceKey,
        Machine = Machine,
        Settings = SettingsHash,
        FirstKey = FirstKey.ToBytes(),
        Files = Files,
        Sent = Sent,
        SupersededJobs = SupersededJobs,
        Surplus = Surplus,
        Successor = Successor,
        Protocol = Protocol,
        HasOwnKeys = HasOwnKeys,
        Replaces = Replaces,
        HasSender = HasSender,
        IsFinished = IsFinished,
        IsSuperseded = IsSuperseded,
        IsPinned = IsPinned,
        IsReplaced = IsReplaced,
        IsRepeated = IsRepeated,
        IsFolder = IsFolder,
        Evicted = Evicted.ToMessage(),
    };

    public UInt128 Hash()
    {
        StateHash hash = new StateHash(StateHash.ItemKind.Run)
            .Add(Key)
            .Add(Number)
            .Add(ClientRuns.Key)
            .Add(SourceKey)
            .Add(SettingsHash)
            .Add((ulong)Files)
            .Add((ulong)Sent)
            .Add((ulong)Evicted.Count)
            .Add(Bit(HasSender, 0) | Bit(IsFinished, 1) | Bit(IsSuperseded, 2));
        if (NeedsCurrentProtocol)
        {
            hash = hash.Add(Protocol).Add(Successor)
                .Add(Bit(HasOwnKeys, 0) | Bit(Replaces, 1) | Bit(IsPinned, 2) | Bit(IsReplaced, 3));
        }

        return hash.Finish();
    }

    private static ulong Bit(bool isSet, int position) => isSet ? 1UL << position : 0;
}
