using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>A job in memory: 128 bytes without references.</summary>
internal readonly record struct JobRecord : ITableItem
{
    private const byte OvertakesBit = 0x80;
    private const byte ProofBit = 0x40;
    private const byte PausedBit = 0x20;

    /// <summary>A core takes a little less than a second for this.</summary>
    private const ulong IterationsPerPoint = 5_000_000;

    public UInt128 Id { get; init; }

    /// <summary>The chain after <see cref="Done"/> iterations: the result once completed.</summary>
    public Digest512 Digest { get; init; }

    /// <summary>1 to <see cref="Iterations"/>.</summary>
    public ulong Done { get; init; }

    public ulong Iterations { get; init; }

    /// <summary>Unix ms.</summary>
    public long EnqueuedMs { get; init; }

    /// <summary>Unix ms of completion or cancellation, 0 while pending.</summary>
    public long FinishedMs { get; init; }

    /// <summary>Its place in the queue for its state (and, while pending, for its client and priority).</summary>
    public ulong Sequence { get; init; }

    /// <summary>The slot of its idempotency key plus 1; 0 for none. Not part of the hash, because slots differ between
    /// nodes.</summary>
    public int KeySlot { get; init; }

    /// <summary>The number of the client that sent it, below <see cref="Limits.MaxClients"/>.</summary>
    public ushort Client { get; init; }

    private byte StateByte { get; init; }

    /// <summary>The priority, <see cref="OvertakesBit"/>, <see cref="ProofBit"/> and <see cref="PausedBit"/>.</summary>
    private byte PriorityByte { get; init; }

    public JobState State
    {
        get => (JobState)StateByte;
        init => StateByte = (byte)value;
    }

    public int Priority
    {
        get => PriorityByte & (PausedBit - 1);
        init => PriorityByte = (byte)((PriorityByte & -PausedBit) | value);
    }

    /// <summary>Whether its priority also applies against the jobs of other clients.</summary>
    public bool Overtakes
    {
        get => (PriorityByte & OvertakesBit) != 0;
        init => PriorityByte = (byte)(value ? PriorityByte | OvertakesBit : PriorityByte & ~OvertakesBit);
    }

    /// <summary>The priority that it has before the jobs of other clients.</summary>
    public int GlobalPriority => Overtakes ? Priority : 0;

    /// <summary>Whether its checkpoints are kept (<see cref="Proofs"/>).</summary>
    public bool HasProof
    {
        get => (PriorityByte & ProofBit) != 0;
        init => PriorityByte = (byte)(value ? PriorityByte | ProofBit : PriorityByte & ~ProofBit);
    }

    /// <summary>Whether nobody computes it until it is resumed. Only a pending job is paused.</summary>
    public bool IsPaused
    {
        get => (PriorityByte & PausedBit) != 0;
        init => PriorityByte = (byte)(value ? PriorityByte | PausedBit : PriorityByte & ~PausedBit);
    }

    /// <summary>The most points that its proof may have.</summary>
    public int MaxProofPoints => (int)Math.Clamp(Iterations / IterationsPerPoint, 4, Limits.MaxProofPoints);

    /// <summary>How many jobs it counts as against the limits, because each point of a proof takes as much memory as a
    /// job.</summary>
    public int Weight => HasProof ? 1 + MaxProofPoints : 1;

    UInt128 ITableItem.Key => Id;

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.Job)
        .Add(Id)
        .AddBytes(Digest)
        .Add(Done)
        .Add(Iterations)
        .Add((ulong)EnqueuedMs)
        .Add((ulong)FinishedMs)
        .Add(Sequence)
        .Add(((ulong)Client << 16) | ((ulong)StateByte << 8) | PriorityByte)
        .Finish();

    public Job ToJob() => new()
    {
        Id = Id.ToBytes(),
        Digest = Digest.ToBytes(),
        Done = Done,
        Iterations = Iterations,
        Priority = (uint)Priority,
        Client = Client,
        Overtakes = Overtakes,
        HasProof = HasProof,
        IsPaused = IsPaused,
        State = State,
        EnqueuedMs = EnqueuedMs,
        FinishedMs = FinishedMs,
    };
}

/// <summary>The idempotency key of an enqueue. It exists exactly as long as its job.</summary>
/// <param name="Key">The key.</param>
/// <param name="Fingerprint">Identifies the first request with this key (<see cref="FingerprintOf"/>).</param>
/// <param name="Job">The id of its job.</param>
internal readonly record struct KeyRecord(UInt128 Key, UInt128 Fingerprint, UInt128 Job) : ITableItem
{
    public UInt128 Hash() =>
        new StateHash(StateHash.ItemKind.IdempotencyKey).Add(Key).Add(Fingerprint).Add(Job).Finish();

    /// <summary>Hashes what a request asks for: the body (as its digest), iterations, priority and proof.</summary>
    public static UInt128 FingerprintOf(in JobRecord job) => new StateHash(StateHash.ItemKind.Fingerprint)
        .AddBytes(job.Digest)
        .Add(job.Iterations)
        .Add((ulong)(uint)job.Priority | (job.HasProof ? 1UL << 32 : 0))
        .Finish();
}
