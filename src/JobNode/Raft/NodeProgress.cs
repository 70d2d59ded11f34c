using JobNode.Health;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>Whether this node's commands get answers and its disk completes writes, as <see cref="Watchdog"/> has observed.
/// </summary>
internal sealed class NodeProgress(ClusterNetwork network)
{
    private static readonly TimeSpan TimeoutMin = TimeSpan.FromSeconds(3);

    private int _waiting;
    private long _answers;

    /// <summary>Number of this node's commands that wait for an answer.</summary>
    public int Waiting => Volatile.Read(ref _waiting);

    public long Answers => Volatile.Read(ref _answers);

    /// <summary>How long commands have been sent without a single answer.</summary>
    public TimeSpan CommitStall { get; set; }

    /// <summary>How long the log has been waiting for the disk.</summary>
    public TimeSpan DiskStall { get; set; }

    /// <summary>How long the writes take that complete. One that hangs must not lengthen the timeouts that are to detect it.
    /// </summary>
    public TimeSpan WriteTime { get; set; }

    /// <summary>A stall of this length counts. It grows with the election timeout, and so with the write time of slow
    /// disks.</summary>
    public TimeSpan Timeout => TimeSpan.FromMilliseconds(Math.Max(TimeoutMin.TotalMilliseconds, 2 * network.ElectionMsMax));

    public bool CannotCommit => CommitStall >= Timeout;

    public bool IsDiskHung => DiskStall >= Timeout;

    public void BeginCommand() => Interlocked.Increment(ref _waiting);

    public void NoteAnswer() => Interlocked.Increment(ref _answers);

    public void EndCommand() => Interlocked.Decrement(ref _waiting);
}
