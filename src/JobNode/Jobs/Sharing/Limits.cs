using JobNode.Jobs.Batches;
using JobNode.Jobs.Text;

namespace JobNode.Jobs.Sharing;

/// <summary>Limits of the replicated state. They must be the same on all nodes.</summary>
internal static class Limits
{
    /// <summary>The longest job takes about 30,000 years at 10 million iterations per second.</summary>
    public const ulong MaxIterations = 10_000_000_000_000_000_000;

    /// <summary>Decades of the fastest core, so a percentage says nothing.</summary>
    public const ulong MinEndlessIterations = 100_000_000_000_000_000;

    /// <summary>The highest priority. The default is 0, the lowest.</summary>
    public const int MaxPriority = 9;

    /// <summary>The capacity of the cluster, including finished jobs that are still retained.</summary>
    public const int MaxJobs = 20_000_000;

    /// <summary>The number of clients that can have jobs at the same time. A job stores its client's number in 16 bits.</summary>
    public const int MaxClients = 60_000;

    /// <summary>
    /// A full queue evicts pulled jobs early, but keeps them at least this long so that the pull can be retried.
    /// </summary>
    public const long MinPulledRetentionMs = 10 * 60 * 1000;

    /// <summary>The end of the year 9999, the latest time that .NET can represent.</summary>
    public const long MaxTimeMs = 253_402_300_799_999;

    /// <summary>What a client's part of a batch costs against <see cref="MaxJobs"/>: it takes about as much memory.</summary>
    public const int BatchWeight = 16;

    /// <summary>The number of unfinished <see cref="Senders"/>, alive or not.</summary>
    public const int MaxSenders = 20_000;

    public const int MaxSendersPerClient = 1_000;

    /// <summary>The maximum length of a job or batch name in UTF-8 bytes, chosen to fit any file name.</summary>
    public const int MaxNameBytes = ShortText.MaxBytes;

    /// <summary>The longest lease is 12 hours.</summary>
    public const int MaxLeaseMs = 12 * 60 * 60 * 1000;

    /// <summary>A proof that exceeds this many points is downsampled by half.</summary>
    public const int MaxProofPoints = 1024;

    /// <summary>The maximum number of jobs that one command may pull, change or evict.</summary>
    public const int MaxJobsPerCommand = 4096;

    /// <summary>The number of empty pulls remembered however old they are.</summary>
    public const int MaxEmptyPulls = 65_536;

    /// <summary>
    /// The number of empty pulls remembered for <see cref="MinPulledRetentionMs"/>. It is so large that one busy poller does not
    /// push out the fences of others within seconds.
    /// </summary>
    public const int MaxRecentEmptyPulls = 1 << 20;

    /// <summary>The number of its batches that a client may pause. Operators may pause as many again.</summary>
    public const int MaxPausesPerClient = 10_000;

    /// <summary>The number of pause rules of one kind: by clients or by operators, and with or without a batch.</summary>
    public const int MaxPausesPerKind = MaxClients;

    /// <summary>The maximum number of quarantined nodes. Beyond this, the oldest entry is dropped.</summary>
    public const int MaxQuarantined = 1000;
}
