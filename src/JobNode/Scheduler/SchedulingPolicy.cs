namespace JobNode.Scheduler;

/// <summary>Parameters for assigning work.</summary>
internal static class SchedulingPolicy
{
    /// <summary>
    /// A job with at most this many iterations is short: it takes about a third of a second in a lane. Workers have separate
    /// limits for short jobs (by their work) and long ones (one per lane), so that neither kind can keep out the other.
    /// </summary>
    public const ulong MaxShortIterations = 1_000_000;

    /// <summary>A worker gets enough short jobs to be busy for this many seconds.</summary>
    public const double ShortPrefetchSeconds = 0.2;

    /// <summary>A worker gets at least this many iterations of short jobs per lane, so that it is not starved if its
    /// measured speed is too low.</summary>
    public const double MinShortIterationsPerLane = 2_000;

    /// <summary>The most jobs that a worker has, and results of its jobs that are not in the log yet.</summary>
    public const int MaxJobsPerWorker = 32_768;

    /// <summary>Iterations after which a long job may have to make room for others.</summary>
    public const ulong SliceIterations = MaxShortIterations;

    /// <summary>Newer jobs may do this many times the work of the oldest one before it goes first.</summary>
    public const double OvertakingFactor = 16;

    /// <summary>If fewer jobs are ready, more are read from the replicated state.</summary>
    public const int ReadyLowWatermark = 4_096;

    /// <summary>All clients share <see cref="ReadyLowWatermark"/>, but each of their queues gets at least this many.</summary>
    public const int MinReadyPerQueue = 16;

    public const int JobsPerRead = 2_048;

    /// <summary>Work between two checkpoints of a job, in seconds of one lane.</summary>
    public const double CheckpointSeconds = 10;

    /// <summary>The unsaved work of all preempted jobs together, in seconds of the whole cluster.</summary>
    public const double PreemptedCheckpointSeconds = 1;

    /// <summary>A running job moves only to a worker that is this many times as fast.</summary>
    public const double MigrationSpeedup = 1.25;

    /// <summary>A running job moves only if it then ends this much sooner.</summary>
    public const double MigrationGainSeconds = 2;

    /// <summary>A job that has moved stays for half a minute, which is how long measured speeds take to follow.</summary>
    public const int MigrationCooldownTicks = 300;

    /// <summary>A starved worker may need many seconds to report a job that it has dropped. After two, the job continues from
    /// its last report.</summary>
    public const int RevokeTimeoutTicks = 20;

    /// <summary>A starved worker gets no jobs if another is this many times as fast, and until the ratio has halved.</summary>
    public const double StragglerFactor = 10;

    /// <summary>After this long in a lane, a chain makes room for a waiting one.</summary>
    public static readonly TimeSpan LaneSlice = TimeSpan.FromMilliseconds(64);

    /// <summary>How often the dispatcher looks for jobs to preempt, move or checkpoint.</summary>
    public static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(100);

    /// <summary>A worker that sends nothing for this long loses its jobs.</summary>
    public static readonly TimeSpan WorkerTimeout = TimeSpan.FromSeconds(3);

    public static readonly TimeSpan HeartbeatInterval = TimeSpan.FromMilliseconds(500);

    public static bool IsShort(ulong iterations) => iterations <= MaxShortIterations;
}
