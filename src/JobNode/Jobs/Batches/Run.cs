using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>One attempt of a client to send a source to a batch. See <see cref="Runs"/>, and RunState for the fields.</summary>
internal readonly record struct Run : ITableItem
{
    public UInt128 Key { get; init; }

    public ulong Number { get; init; }

    /// <summary>Its batch and client.</summary>
    public RunPart Part { get; init; }

    public ulong Source { get; init; }

    public ulong Machine { get; init; }

    public ulong Settings { get; init; }

    public long Files { get; init; }

    public long Sent { get; init; }

    public long SupersededJobs { get; init; }

    public UInt128 Overlap { get; init; }

    public bool HasSender { get; init; }

    public bool IsFinished { get; init; }

    public bool IsSuperseded { get; init; }

    public Evictions Evicted { get; init; }

    /// <summary>Its retained jobs. Rebuilt rather than stored.</summary>
    public BatchTotals Jobs { get; init; }

    /// <summary>Whether every file still has a job that is not cancelled.</summary>
    public bool IsWhole => Jobs.Retained - Jobs[JobState.Cancelled] >= Files;

    public static ulong SettingsOf(in JobRecord job) => (ulong)KeyRecord.FingerprintOf(job with { Digest = default });

    public static Run From(RunState state, RunPart part) => new()
    {
        Key = state.Key.ToUInt128(),
        Number = state.Number,
        Part = part,
        Source = state.SourceKey,
        Machine = state.Machine,
        Settings = state.Settings,
        Files = state.Files,
        Sent = state.Sent,
        SupersededJobs = state.SupersededJobs,
        Overlap = state.Overlap.ToUInt128(),
        HasSender = state.HasSender,
        IsFinished = state.IsFinished,
        IsSuperseded = state.IsSuperseded,
        Evicted = Evictions.From(state.Evicted),
        Jobs = new BatchTotals(),
    };

    public RunState ToState() => new()
    {
        Key = Key.ToBytes(),
        Number = Number,
        BatchKey = Part.Batch.ToBytes(),
        Client = Part.Client,
        SourceKey = Source,
        Machine = Machine,
        Settings = Settings,
        Files = Files,
        Sent = Sent,
        SupersededJobs = SupersededJobs,
        Overlap = Overlap.ToBytes(),
        HasSender = HasSender,
        IsFinished = IsFinished,
        IsSuperseded = IsSuperseded,
        Evicted = Evicted.ToMessage(),
    };

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.Run)
        .Add(Key)
        .Add(Number)
        .Add(Part.Key)
        .Add(Source)
        .Add(Settings)
        .Add((ulong)Files)
        .Add((ulong)Sent)
        .Add((ulong)Evicted.Count)
        .Add((HasSender ? 1UL : 0) | (IsFinished ? 2UL : 0) | (IsSuperseded ? 4UL : 0))
        .Finish();
}

/// <summary>What the runs of a batch, or of one client in it, change about its <see cref="BatchTotals"/>.</summary>
internal class RunTotals
{
    /// <summary>The number of runs.</summary>
    public int Count { get; set; }

    /// <summary>The jobs that are retained, but no longer listed.</summary>
    public BatchTotals Superseded { get; } = new();

    /// <summary>The jobs that are listed, but no longer retained. A run counts its own, so that the next can make up for them.
    /// </summary>
    public Evictions Evicted { get; set; }
}

/// <summary>One client's runs in one batch. The client is a name, because it may have no jobs, and thus no number.</summary>
internal sealed class RunPart(UInt128 batch, string client, RunTotals whole) : RunTotals
{
    public UInt128 Key { get; } = KeyOf(batch, client);

    public UInt128 Batch => batch;

    public string Client => client;

    /// <summary>The totals of all clients.</summary>
    public RunTotals Whole => whole;

    /// <summary>The slots, by number, of the runs that have neither jobs nor a sender.</summary>
    public SortedList<ulong, int> Idle { get; } = [];

    public static UInt128 KeyOf(UInt128 batch, string client) =>
        new StateHash(StateHash.ItemKind.Run).Add(batch).AddText(client).Finish();
}
