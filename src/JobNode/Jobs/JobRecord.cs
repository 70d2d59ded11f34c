using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The in-memory form of a job: 128 bytes, with no references for the GC to trace.</summary>
internal readonly record struct JobRecord : ITableItem
{
    private const byte GlobalPriorityBit = 0x80;
    private const byte ProofBit = 0x40;
    private const byte PausedBit = 0x20;
    private const byte OperatorBit = 0x10;
    private const int FunctionShift = 4;
    private const int FunctionMask = 0xf0;
    private const int SecretBit = 0x08;
    private const int StateMask = SecretBit - 1;

    /// <summary>A minute or more of one core. Rules of the log read this, so it must never change.</summary>
    private const ulong MinLongIterations = 1_000_000_000;

    /// <summary>Target spacing of proof points: just under a second of work for one core.</summary>
    private const ulong IterationsPerPoint = 5_000_000;

    public UInt128 Id { get; init; }

    /// <summary>The chain state after <see cref="Done"/> iterations. For a completed job, this is the result.</summary>
    public Digest512 Digest { get; init; }

    /// <summary>Iterations computed so far: 1 &lt;= Done &lt;= <see cref="Iterations"/>.</summary>
    public ulong Done { get; init; }

    public ulong Iterations { get; init; }

    /// <summary>Unix ms.</summary>
    public long EnqueuedMs { get; init; }

    /// <summary>Time of completion or cancellation in Unix ms, or 0 while pending.</summary>
    public long FinishedMs { get; init; }

    /// <summary>
    /// The sequence number in the job's current queue, which is determined by its state and, while pending, by its client and
    /// priority.
    /// </summary>
    public ulong Sequence { get; init; }

    /// <summary>
    /// One-based slot of the idempotency key, or 0 if there is none. Excluded from the hash because slots differ between nodes.
    /// </summary>
    public int KeySlot { get; init; }

    /// <summary>The number of the client that enqueued the job (see <see cref="Clients"/>).</summary>
    public ushort ClientNumber { get; init; }

    /// <summary>The state in the low three bits, then the flag of a secret job, and the function above it.</summary>
    private byte StateByte { get; init; }

    /// <summary>The priority in the low four bits, and the flags above it.</summary>
    private byte PriorityByte { get; init; }

    public JobState State
    {
        get => (JobState)(StateByte & StateMask);
        init => StateByte = (byte)((StateByte & ~StateMask) | (int)value);
    }

    public HashKind Function
    {
        get => (HashKind)(StateByte >> FunctionShift);
        init => StateByte = (byte)((StateByte & ~FunctionMask) | ((int)value << FunctionShift));
    }

    /// <summary>See <see cref="SecretBatches"/>.</summary>
    public bool IsSecret
    {
        get => (StateByte & SecretBit) != 0;
        init => StateByte = (byte)(value ? StateByte | SecretBit : StateByte & ~SecretBit);
    }

    /// <summary>Whether its result is so costly that, once pulled, it is kept by default, and evicted last.</summary>
    public bool IsLong => Iterations >= MinLongIterations;

    /// <summary>Whether it is a cancelled job whose proof is so costly that it is kept like a long result.</summary>
    public bool IsLongCancelledChain => State == JobState.Cancelled && HasProof && Done >= MinLongIterations;

    /// <summary>Whether it has a proof with a checkpoint, which a job that replaces it may take over.</summary>
    public bool HasProvenProgress => HasProof && Done > 1;

    public int Priority
    {
        get => PriorityByte & (OperatorBit - 1);
        init => PriorityByte = (byte)((PriorityByte & -OperatorBit) | value);
    }

    /// <summary>Whether the priority applies across clients, not only among the client's own jobs.</summary>
    public bool IsGlobalPriority
    {
        get => (PriorityByte & GlobalPriorityBit) != 0;
        init => PriorityByte = (byte)(value ? PriorityByte | GlobalPriorityBit : PriorityByte & ~GlobalPriorityBit);
    }

    /// <summary>The effective priority relative to other clients' jobs.</summary>
    public int GlobalPriority => IsGlobalPriority ? Priority : 0;

    /// <summary>Whether checkpoints are retained in <see cref="Proofs"/>.</summary>
    public bool HasProof
    {
        get => (PriorityByte & ProofBit) != 0;
        init => PriorityByte = (byte)(value ? PriorityByte | ProofBit : PriorityByte & ~ProofBit);
    }

    /// <summary>A paused job is not scheduled until it is resumed. Only pending jobs can be paused.</summary>
    public bool IsPaused => (PriorityByte & PausedBit) != 0;

    public PauseLevel PauseLevel
    {
        get => (PriorityByte & (PausedBit | OperatorBit)) switch
        {
            PausedBit | OperatorBit => PauseLevel.Operator,
            PausedBit => PauseLevel.Owner,
            _ => PauseLevel.None,
        };
        init
        {
            int flags = value switch
            {
                PauseLevel.None => 0,
                PauseLevel.Owner => PausedBit,
                PauseLevel.Operator => PausedBit | OperatorBit,
            };
            PriorityByte = (byte)((PriorityByte & ~(PausedBit | OperatorBit)) | flags);
        }
    }

    public int MaxProofPoints => (int)Math.Clamp(Iterations / IterationsPerPoint, 4, Limits.MaxProofPoints);

    /// <summary>
    /// The job's cost against the job limits. Each proof point uses as much memory as a job, so it counts as one.
    /// </summary>
    public int Weight => HasProof ? 1 + MaxProofPoints : 1;

    UInt128 ITableItem.Key => Id;

    /// <summary>Whether a change at this level would modify the job, which must be pending.</summary>
    public bool IsChangedBy(Change change, PauseLevel level) => change.Kind switch
    {
        ChangeKind.Cancel => true,
        ChangeKind.Pause => PauseLevel < level,
        ChangeKind.Resume => IsPaused && PauseLevel <= level,
        _ => Priority != change.Priority,
    };

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.Job)
        .Add(Id)
        .AddBytes(Digest)
        .Add(Done)
        .Add(Iterations)
        .Add((ulong)EnqueuedMs)
        .Add((ulong)FinishedMs)
        .Add(Sequence)
        .Add(((ulong)ClientNumber << 16) | ((ulong)StateByte << 8) | PriorityByte)
        .Finish();

    public Job ToJob()
    {
        var job = new Job { Id = Id.ToBytes(), Digest = Digest.ToBytes() };
        CopyScalarsTo(job);
        return job;
    }

    public void CopyScalarsTo(Job job)
    {
        job.Done = Done;
        job.Iterations = Iterations;
        job.Priority = (uint)Priority;
        job.Client = ClientNumber;
        job.IsGlobalPriority = IsGlobalPriority;
        job.HasProof = HasProof;
        job.IsSecret = IsSecret;
        job.Hash = Function;
        job.IsPaused = IsPaused;
        job.IsPausedByOperator = PauseLevel == PauseLevel.Operator;
        job.State = State;
        job.EnqueuedMs = EnqueuedMs;
        job.FinishedMs = FinishedMs;
    }
}

/// <summary>The idempotency key of an enqueue. It has the same lifetime as its job.</summary>
/// <param name="Key">A hash of the client's Idempotency-Key.</param>
/// <param name="Fingerprint">Identifies the original request (see <see cref="FingerprintOf"/>).</param>
/// <param name="Job">The ID of the job that the request created.</param>
internal readonly record struct KeyRecord(UInt128 Key, UInt128 Fingerprint, UInt128 Job) : ITableItem
{
    public UInt128 Hash() =>
        new StateHash(StateHash.ItemKind.IdempotencyKey).Add(Key).Add(Fingerprint).Add(Job).Finish();

    /// <summary>Hashes what a retry must repeat: body digest, iterations, priority, proof, function and secrecy.</summary>
    public static UInt128 FingerprintOf(in JobRecord job) => new StateHash(StateHash.ItemKind.Fingerprint)
        .AddBytes(job.Digest)
        .Add(job.Iterations)
        .Add((ulong)(uint)job.Priority | (job.HasProof ? 1UL << 32 : 0) | ((ulong)job.Function << 33)
            | (job.IsSecret ? 1UL << 40 : 0))
        .Finish();
}
