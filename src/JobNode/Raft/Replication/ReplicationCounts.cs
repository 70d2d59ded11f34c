namespace JobNode.Raft.Replication;

/// <summary>The outcomes of a leader's raft messages to one voter in one term.</summary>
/// <param name="Stored">Replies which showed that the voter has synced more entries than before, or all of them.</param>
/// <param name="Failed">Messages that were lost or rejected, or have timed out.</param>
internal readonly record struct ReplicationCounts(long Stored, long Failed);
