using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;

namespace JobNode.Scheduler;

/// <summary>
/// Decides which jobs their runner computes twice. One miscalculation spoils all the rest of a chain, and a spot check comes only
/// at its end, which may be years away.
/// </summary>
/// <param name="Threshold">See <see cref="RecheckThreshold"/>.</param>
internal readonly record struct RecheckRule(ulong Threshold)
{
    public static RecheckRule Never { get; } = new(RecheckThreshold.Never);

    public bool Covers(UInt128 chainLength, HashFunction function) =>
        Threshold != RecheckThreshold.Never && chainLength >= (UInt128)Threshold * function.IterationsPerUnit;

    public bool Covers(JobTables tables, in JobRecord job) =>
        Covers(Continuation.ChainLengthOf(tables, job), HashFunction.Of(job.Function));
}
