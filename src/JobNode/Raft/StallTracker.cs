using JobNode.Raft.DotNext;

namespace JobNode.Raft;

/// <summary>Whether this node's commands get answers and its disk completes writes, as the watchdog has observed.
/// </summary>
internal sealed class StallTracker(AdaptiveElectionTimeout electionTimeout)
{
    private static readonly TimeSpan MinTimeout = TimeSpan.FromSeconds(3);

    private int _pending;
    private long _replies;

    /// <summary>Number of this node's commands that wait for an answer.</summary>
    public int PendingCommands => Volatile.Read(ref _pending);

    public long Replies => Volatile.Read(ref _replies);

    /// <summary>How long commands have been sent without a single answer.</summary>
    public TimeSpan CommitStall { get; set; }

    /// <summary>How long the log has been waiting for the disk.</summary>
    public TimeSpan DiskStall { get; set; }

    /// <summary>How long the writes take that complete. One that hangs must not lengthen the timeouts that are to detect it.
    /// </summary>
    public TimeSpan WriteLatency { get; set; }

    /// <summary>A stall of this length counts. It grows with the election timeout, and so with the write time of slow
    /// disks.</summary>
    public TimeSpan Timeout => TimeSpan.FromMilliseconds(Math.Max(MinTimeout.TotalMilliseconds, 2 * electionTimeout.MaxMs));

    public bool CannotCommit => CommitStall >= Timeout;

    public bool IsDiskHung => DiskStall >= Timeout;

    public void BeginCommand() => Interlocked.Increment(ref _pending);

    public void OnReply() => Interlocked.Increment(ref _replies);

    public void EndCommand() => Interlocked.Decrement(ref _pending);
}
