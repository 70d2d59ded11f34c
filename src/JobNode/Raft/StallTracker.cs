using JobNode.Raft.DotNext;

namespace JobNode.Raft;

/// <summary>Tracks whether this node's commands commit and its disk completes writes. The watchdog updates the
/// durations.</summary>
internal sealed class StallTracker(AdaptiveElectionTimeout electionTimeout)
{
    private static readonly TimeSpan MinTimeout = TimeSpan.FromSeconds(3);

    private int _pending;
    private long _replies;

    /// <summary>The number of this node's commands awaiting an outcome.</summary>
    public int PendingCommands => Volatile.Read(ref _pending);

    public long Replies => Volatile.Read(ref _replies);

    /// <summary>How long commands have been pending without any of them completing.</summary>
    public TimeSpan CommitStall { get; set; }

    /// <summary>How long the log has been waiting for the disk.</summary>
    public TimeSpan DiskStall { get; set; }

    /// <summary>The latency of completed writes only: a hung write must not extend the timeouts that are meant to detect
    /// it.</summary>
    public TimeSpan WriteLatency { get; set; }

    /// <summary>The threshold for both stalls. It scales with the election timeout, and therefore with disk latency.</summary>
    public TimeSpan Timeout => TimeSpan.FromMilliseconds(Math.Max(MinTimeout.TotalMilliseconds, 2 * electionTimeout.MaxMs));

    public bool CannotCommit => CommitStall >= Timeout;

    public bool IsDiskHung => DiskStall >= Timeout;

    public void BeginCommand() => Interlocked.Increment(ref _pending);

    public void OnReply() => Interlocked.Increment(ref _replies);

    public void EndCommand() => Interlocked.Decrement(ref _pending);
}
