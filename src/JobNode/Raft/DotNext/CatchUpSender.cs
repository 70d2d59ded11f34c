using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>
/// On the leader, chooses the payload of DotNext's next message to one node: entries, a snapshot, or nothing (a heartbeat). One
/// message is in flight at a time. The match index here is only an estimate; raft's consistency check on the receiver keeps a
/// wrong one safe.
/// </summary>
/// <remarks>Works around: DotNext does not know what <see cref="PeerReplicator"/> has streamed, and would send those entries
/// again. It also counts partially replicated voters toward the commit index (<see cref="Correct"/>).</remarks>
/// <param name="process">Sends the messages.</param>
/// <param name="matchIndex">The initial estimate of the node's match index.</param>
/// <param name="log">This node's log.</param>
/// <param name="jobs">Provides the snapshot.</param>
internal sealed class CatchUpSender(ReplicationProcess process, long matchIndex, RaftLog log, ReplicatedJobs jobs)
{
    private long _matchIndex = matchIndex;

    /// <summary>After a failure, a heartbeat must succeed before the next large message is sent.</summary>
    private bool _isProbing;

    /// <summary>The highest index that the node has acknowledged. Unlike the match index here, this is no estimate.</summary>
    private long _storedIndex;
    private long _stored;
    private long _failed;

    public ReplicationCounts Counts => new(Volatile.Read(ref _stored), Volatile.Read(ref _failed));

    /// <summary>Starts sending what the node lacks up to this index, unless its <see cref="PeerReplicator"/> is already doing
    /// so.</summary>
    /// <returns>The pending reply. It is <c>ReplicatedWithLeaderTerm</c> only if the node has all entries up to this
    /// index.</returns>
    public async ValueTask<Task<Result<ReplicationStatus>>> BeginAsync(
        long lastIndex, PeerReplicator? stream, CancellationToken token)
    {
        _matchIndex = Math.Max(_matchIndex, Math.Min(stream?.ConnectionMatchIndex ?? 0, lastIndex));
        long match = _matchIndex;
        long matchTerm = TermAt(match);
        JournalEntry[] entries = log.Find(match + 1, lastIndex) ?? throw new ArgumentOutOfRangeException(nameof(lastIndex));
        SnapshotFile? snapshot = match < lastIndex && entries.Length == 0 ? jobs.Snapshot : null;
        if (snapshot is null && entries.Sum(entry => (long)entry.Length) <= TransferProgress.SmallMessageBytes)
        {
            return SendEntriesAsync(log.Load(entries), isLarge: false);
        }

        if (_isProbing || stream?.TryPause() == false)
        {
            return SendEntriesAsync([], isLarge: false);
        }

        Task<Result<ReplicationStatus>>? reply = null;
        try
        {
            if (snapshot is not null)
            {
                reply = TrackAsync(process.SendAsync(snapshot, token), snapshot.Index, isLarge: true, isSnapshot: true);
            }
            else
            {
                JournalEntry[] loaded = await DedicatedThread.RunAsync(() => log.Load(entries));
                reply = SendEntriesAsync(loaded, isLarge: true);
            }

            return reply;
        }
        finally
        {
            stream?.ResumeAfter(reply ?? Task.CompletedTask);
        }

        Task<Result<ReplicationStatus>> SendEntriesAsync(JournalEntry[] sent, bool isLarge) =>
            TrackAsync(process.SendAsync(match, matchTerm, sent, token), match + sent.Length, isLarge, isSnapshot: false);

        async Task<Result<ReplicationStatus>> TrackAsync(
            Task<Result<ReplicationStatus>> sending, long sentIndex, bool isLarge, bool isSnapshot)
        {
            // Assume that a large message arrives. If it is cut short, the node rejects the next probe and reports its last
            // index.
            _matchIndex = isLarge ? sentIndex : match;
            _isProbing = true;
            Result<ReplicationStatus> result;
            try
            {
                result = await sending;
            }
            catch
            {
                Interlocked.Increment(ref _failed);
                throw;
            }

            _isProbing = false;
            result = Correct(result, isComplete: sentIndex == lastIndex, isSnapshot, process.Term);
            _matchIndex = result.Value.Result switch
            {
                HeartbeatResult.Replicated or HeartbeatResult.ReplicatedWithLeaderTerm => sentIndex,
                HeartbeatResult.Rejected => Math.Max(0, Math.Min(match - 1, result.Value.LastIndex)),
                _ => match,
            };
            Count(result.Value.Result, sentIndex, isComplete: sentIndex == lastIndex);
            return result;
        }
    }

    /// <summary>
    /// DotNext commits at the median index of the voters that reply first. With more than three voters, that can commit an entry
    /// that only a minority has, if one of them received only a snapshot or some of the entries. So such a voter does not count
    /// until it has them all.
    /// </summary>
    internal static Result<ReplicationStatus> Correct(Result<ReplicationStatus> sent, bool isComplete, bool isSnapshot, long term)
    {
        // A voter rejects a snapshot that its log already covers.
        bool isRedundant = isSnapshot && sent.Value.Result == HeartbeatResult.Rejected && sent.Term <= term;
        bool isPartial = (isSnapshot || !isComplete) && sent.Value.Result == HeartbeatResult.ReplicatedWithLeaderTerm;
        if (isRedundant || isPartial)
        {
            return sent with { Value = sent.Value with { Result = HeartbeatResult.Replicated } };
        }

        return sent;
    }

    private void Count(HeartbeatResult result, long sentIndex, bool isComplete)
    {
        if (result is not (HeartbeatResult.Replicated or HeartbeatResult.ReplicatedWithLeaderTerm))
        {
            Interlocked.Increment(ref _failed);
        }
        else if (isComplete || sentIndex > _storedIndex)
        {
            _storedIndex = sentIndex;
            Interlocked.Increment(ref _stored);
        }
    }

    /// <summary>An entry that is no longer in the log is taken to have the snapshot's term.</summary>
    private long TermAt(long index)
    {
        if (index == 0)
        {
            return 0;
        }

        return log.FindTerm(index) ?? jobs.Snapshot?.Term ?? 0;
    }
}
