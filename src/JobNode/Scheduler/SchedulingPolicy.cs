using JobNode.Hashing;
using JobNode.Protocol;
using JobNode.Scheduler.Queues;

namespace JobNode.Scheduler;

/// <summary>The scheduler's tuning parameters. Iterations are those of <see cref="HashFunction.Baseline"/>.</summary>
internal static class SchedulingPolicy
{
    /// <summary>
    /// The limit for a short job: about a third of a second in a lane. Runners have separate capacity for short jobs (in
    /// iterations) and long jobs (one per lane), so neither kind can starve the other.
    /// </summary>
    public const ulong MaxShortIterations = 1_000_000;

    /// <summary>A runner prefetches enough short jobs to stay busy for this long. A new job waits behind them.</summary>
    public const double ShortPrefetchSeconds = 0.18;

    /// <summary>The minimum prefetch per lane, so that a runner does not run dry if its speed is underestimated.</summary>
    public const double MinShortIterationsPerLane = 2_000;

    /// <summary>
    /// Bounds the jobs and uncommitted results that one runner holds beyond <see cref="JobsPerLane"/>. The leader needs nearly a
    /// tenth of a second for this many, and each takes about a kilobyte outside the queue's room.
    /// </summary>
    public const int MaxPrefetchedPerRunner = 8_192;

    /// <summary>
    /// The same for short jobs that are alone on the leader's own runner, which has no round trip to cover. More of them would
    /// leave the CPU's cache while they wait, and survive a garbage collection.
    /// </summary>
    public const int MaxPrefetchedLocally = 1_024;

    /// <summary>
    /// Bounds the jobs that all runners hold beyond <see cref="JobsPerLane"/>. It is more than the leader handles in a second,
    /// so more would only cost it memory.
    /// </summary>
    public const int MaxPrefetchedJobs = 131_072;

    /// <summary>A runner may always hold this many jobs for each lane, however large the cluster is.</summary>
    public const int JobsPerLane = 4;

    /// <summary>The time slice: a long job may be preempted after this many iterations.</summary>
    public const ulong SliceIterations = MaxShortIterations;

    /// <summary>A job's cost to its client's share beyond hashing, for messages and the log: about 20 µs of a core.</summary>
    public const ulong JobCostIterations = 200;

    /// <summary>A job may be overtaken by this multiple of its remaining work (<see cref="Aging"/>).</summary>
    public const double AgingFactor = 16;

    /// <summary>Below this many ready jobs, more are loaded from the replicated state.</summary>
    public const int ReadyLowWatermark = 4_096;

    /// <summary>Slow lanes raise the watermark up to this, because they get only jobs that are far behind.</summary>
    public const int MaxReadyLowWatermark = 32_768;

    /// <summary><see cref="ReadyLowWatermark"/> is divided among all clients, but a queue gets at least this many.</summary>
    public const int MinReadyPerQueue = 2;

    public const int JobsPerRead = 2_048;

    /// <summary>The work between two checkpoints of a job, in lane-seconds.</summary>
    public const double CheckpointSeconds = 10;

    /// <summary>Bounds the total uncheckpointed work of preempted jobs, in seconds of the whole cluster's throughput.</summary>
    public const double PreemptedCheckpointSeconds = 1;

    /// <summary>Each chain that ends interrupts its thread, so a shorter one would slow the urgent chains beside it.</summary>
    public const ulong MinIterationsBesideUrgent = 10_000;

    /// <summary>The minimum speedup for which a running job is migrated.</summary>
    public const double MigrationSpeedup = 1.25;

    /// <summary>The minimum time that a migration must save.</summary>
    public const double MigrationGainSeconds = 2;

    /// <summary>A migrated job is pinned for 30 seconds, the time that measured speeds take to converge.</summary>
    public const int MigrationCooldownTicks = 300;

    /// <summary>
    /// A starved runner can take many seconds to confirm a revocation. After two seconds, the job is requeued with its last
    /// reported progress.
    /// </summary>
    public const int RevokeTimeoutTicks = 20;

    /// <summary>
    /// A starved runner is a straggler once another is this many times as fast, and until that ratio falls to half of this
    /// (hysteresis).
    /// </summary>
    public const double StragglerFactor = 10;

    /// <summary>The time slice within a runner: after this long in a lane, a chain yields to a waiting one.</summary>
    public static readonly TimeSpan LaneSlice = TimeSpan.FromMilliseconds(64);

    /// <summary>A runner with a backlog of short jobs collects their results for at most this long.</summary>
    public static readonly TimeSpan MaxResultDelay = TimeSpan.FromMilliseconds(16);

    /// <summary>How often the dispatcher considers preemption, and the lanes that will soon be free.</summary>
    public static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(100);

    /// <summary>A runner that sends nothing for this long is disconnected, and its jobs are requeued.</summary>
    public static readonly TimeSpan RunnerTimeout = TimeSpan.FromSeconds(3);

    public static readonly TimeSpan HeartbeatInterval = TimeSpan.FromMilliseconds(500);

    public static bool IsShort(ulong iterations, HashKind function) =>
        iterations <= MaxShortIterations * HashFunction.Of(function).IterationsPerUnit;

    /// <summary>The time slice in a function's own iterations.</summary>
    public static ulong SliceOf(HashFunction function) => SliceIterations * function.IterationsPerUnit;
}
