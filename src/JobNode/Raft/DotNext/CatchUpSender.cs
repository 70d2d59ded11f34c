using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>
/// On the leader, chooses what DotNext's next message to one node carries: entries, a snapshot or only a heartbeat. One message
/// at a time. All of this is a guess about the node's log; the node checks each message, and rejects one that does not fit.
/// </summary>
/// <param name="process">Sends the messages.</param>
/// <param name="matchIndex">The last entry that the node is assumed to have.</param>
/// <param name="log">This node's log.</param>
/// <param name="jobs">Has the snapshot.</param>
internal sealed class CatchUpSender(ReplicationProcess process, long matchIndex, RaftLog log, ReplicatedJobs jobs)
{
    private long _matchIndex = matchIndex;

    /// <summary>After a failure, a heartbeat must be answered before the next long message.</summary>
    private bool _isProbing;

    /// <summary>Starts to send what the node lacks up to this index, unless its <see cref="PeerReplicator"/> is doing so.</summary>
    /// <returns>The answer. It only says <c>ReplicatedWithLeaderTerm</c> if the node has exactly these entries.</returns>
    public async ValueTask<Task<Result<ReplicationStatus>>> BeginAsync(long lastIndex, PeerReplicator? stream, CancellationToken token)
    {
        long match = _matchIndex = Math.Max(_matchIndex, Math.Min(stream?.ConnectionMatchIndex ?? 0, lastIndex));
        long matchTerm = match == 0 ? 0 : log.FindTerm(match) ?? jobs.Snapshot?.Term ?? 0;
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
            return reply = snapshot is not null
                ? TrackAsync(process.SendAsync(snapshot, token), snapshot.Index, isLarge: true, isSnapshot: true)
                : SendEntriesAsync(await DedicatedThread.RunAsync(() => log.Load(entries)), isLarge: true);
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
            // If a long message breaks off, the node rejects the probe, and says how much has arrived.
            (_matchIndex, _isProbing) = (isLarge ? sentIndex : match, true);
            Result<ReplicationStatus> result = await sending;
            _isProbing = false;
            result = Correct(result, isComplete: sentIndex == lastIndex, isSnapshot, process.Term);
            _matchIndex = result.Value.Result switch
            {
                HeartbeatResult.Replicated or HeartbeatResult.ReplicatedWithLeaderTerm => sentIndex,
                HeartbeatResult.Rejected => Math.Max(0, Math.Min(match - 1, result.Value.LastIndex)),
                _ => match,
            };
            return result;
        }
    }

    /// <summary>
    /// DotNext commits at the median of the entries that voters have confirmed. With more than three voters, that is wrong if one
    /// of them got only a snapshot or a part of the entries. So such a voter does not count until it has them all.
    /// </summary>
    internal static Result<ReplicationStatus> Correct(Result<ReplicationStatus> sent, bool isComplete, bool isSnapshot, long term)
    {
        // A voter rejects a snapshot if it has everything in it.
        bool isKnown = isSnapshot && sent.Value.Result == HeartbeatResult.Rejected && sent.Term <= term;
        return isKnown || ((isSnapshot || !isComplete) && sent.Value.Result == HeartbeatResult.ReplicatedWithLeaderTerm)
            ? sent with { Value = sent.Value with { Result = HeartbeatResult.Replicated } }
            : sent;
    }
}
