namespace JobNode.Jobs;

/// <summary>Limits of the replicated state. They must be the same on all nodes.</summary>
internal static class Limits
{
    /// <summary>At 10 million iterations a second, this takes about 30,000 years.</summary>
    public const ulong MaxIterations = 10_000_000_000_000_000_000;

    /// <summary>Highest priority; 0 is the default.</summary>
    public const int MaxPriority = 9;

    /// <summary>The most jobs that the cluster holds, including finished ones.</summary>
    public const int MaxJobs = 20_000_000;

    /// <summary>
    /// Each client has a number below this, derived from its token or address. Two clients may get the same number, and then
    /// share their share of the cluster.
    /// </summary>
    public const int MaxClients = 1024;

    /// <summary>
    /// When the queue is full, pulled jobs are forgotten early, but not before this time, because the pull may be repeated.
    /// </summary>
    public const long MinPulledRetentionMs = 10 * 60 * 1000;

    /// <summary>The most names that are kept of clients that share a number.</summary>
    public const int MaxNamesPerClient = 4;

    /// <summary>The end of the year 9999, the latest time that .NET can represent.</summary>
    public const long MaxTimeMs = 253_402_300_799_999;

    public const int MaxBatches = 10_000;

    /// <summary>Names of jobs and batches, in bytes of UTF-8: the longest name that a file can have.</summary>
    public const int MaxNameBytes = ShortText.MaxBytes;

    /// <summary>Up to protocol 1, nodes fail if they get a longer name.</summary>
    public const int MaxLegacyNameBytes = ShortText.InlineBytes;

    /// <summary>The longest lease: 12 hours.</summary>
    public const int MaxLeaseMs = 12 * 60 * 60 * 1000;

    /// <summary>The most points of a proof. Beyond this, every second one is dropped.</summary>
    public const int MaxProofPoints = 1024;

    /// <summary>The most jobs that a single command pulls, changes or forgets.</summary>
    public const int MaxJobsPerCommand = 4096;

    /// <summary>How many pulls that found nothing are remembered. Repetitions come within seconds, so the newest are
    /// enough.</summary>
    public const int MaxEmptyPulls = 65_536;

    /// <summary>The most clients and batches that are paused.</summary>
    public const int MaxPauses = 100;

    /// <summary>The most nodes in quarantine. Beyond this, the oldest entry is dropped.</summary>
    public const int MaxQuarantined = 1000;
}
