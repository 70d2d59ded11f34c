using JobNode.Raft;

namespace JobNode.Health;

/// <summary>
/// Measures how long a node's commands have gone without a reply, and decides when to send a probe (a no-op command). Without
/// probes, an idle node could not tell whether it can commit. An idle cluster of any size writes one or two entries per
/// <see cref="Interval"/>.
/// </summary>
internal sealed class ProbeSchedule
{
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(4);

    /// <summary>Followers only learn of a commit from the leader's next report.</summary>
    private static readonly TimeSpan ReportDelay = TimeSpan.FromSeconds(2);

    private Sample _last;
    private TimeSpan _sinceReply;
    private TimeSpan _sinceCommit;

    /// <summary>Time spent waiting for a reply. Only a reply resets it, not a timeout or a client that disconnects.</summary>
    public TimeSpan Stall { get; private set; }

    /// <returns>Whether to send a probe now.</returns>
    public bool Advance(TimeSpan elapsed, Sample now)
    {
        bool hasReply = now.Replies != _last.Replies;
        _sinceReply = hasReply ? TimeSpan.Zero : _sinceReply + elapsed;
        _sinceCommit = now.LeaderIndex != _last.LeaderIndex ? TimeSpan.Zero : _sinceCommit + elapsed;
        bool isStalled = !hasReply && (now.Pending > 0 || Stall > TimeSpan.Zero);
        Stall = isStalled ? Stall + elapsed : TimeSpan.Zero;
        _last = now;

        bool isClusterQuiet = _sinceCommit >= (now.IsLeader ? Interval : Interval + ReportDelay);

        // Commits by other nodes do not prove that this node's own path to the leader works.
        bool isOwnPathUnproven = Stall > TimeSpan.Zero || _sinceReply >= Interval * Math.Max(1, now.Nodes);
        bool isDue = isClusterQuiet || (now.Pending == 0 && isOwnPathUnproven);
        if (isDue)
        {
            _sinceCommit = TimeSpan.Zero;
        }

        return isDue;
    }

    /// <param name="Pending">See <see cref="StallTracker.PendingCommands"/>.</param>
    /// <param name="Replies">See <see cref="StallTracker.Replies"/>.</param>
    /// <param name="LeaderIndex">An index of the leader's log that advances with each commit.</param>
    /// <param name="IsLeader">Whether this node leads.</param>
    /// <param name="Nodes">Number of nodes in the cluster.</param>
    internal readonly record struct Sample(int Pending, long Replies, long LeaderIndex, bool IsLeader, int Nodes);
}
