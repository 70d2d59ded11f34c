using System.Diagnostics;
using System.Runtime.CompilerServices;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>
/// DotNext's replication to one node in one term. The log only gets it as a reader of entries, which says neither whom they are
/// for nor lets the log choose them. So this uses private fields of it.
/// </summary>
internal sealed class ReplicationProcess(ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> reader)
{
    private const string Type = "DotNext.Net.Cluster.Consensus.Raft.ReplicationUtils.ReplicationProcess`1[["
        + "DotNext.Net.Cluster.Consensus.Raft.Http.RaftClusterMember, DotNext.AspNetCore.Cluster]], DotNext.Net.Cluster";

    public long Term => TermOf(reader);

    /// <summary>The end point of the voter, or null for a node that catches up before it gets a vote.</summary>
    public string? EndPoint => TagsOf(reader).FirstOrDefault(tag => tag.Key == "dotnext.raft.client.address").Value as string;

    /// <summary>Sends the entries after the one with this index and term. The receiver checks that it has that one.</summary>
    public Task<Result<ReplicationStatus>> SendAsync(long index, long term, JournalEntry[] entries, CancellationToken token)
    {
        (PrecedingIndexOf(reader), PrecedingTermOf(reader)) = (index, term);
        return reader.ReadAsync<JournalEntry, JournalEntry[]>(entries, snapshotIndex: null, token).AsTask();
    }

    public Task<Result<ReplicationStatus>> SendAsync(SnapshotFile snapshot, CancellationToken token) =>
        reader.ReadAsync<IRaftLogEntry, IRaftLogEntry[]>([snapshot], snapshot.Index, token).AsTask();

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "<Term>k__BackingField")]
    private static extern ref long TermOf([UnsafeAccessorType(Type)] object process);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "measurementTags")]
    private static extern ref TagList TagsOf([UnsafeAccessorType(Type)] object process);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "replicationIndex")]
    private static extern ref long PrecedingIndexOf([UnsafeAccessorType(Type)] object process);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "precedingTerm")]
    private static extern ref long PrecedingTermOf([UnsafeAccessorType(Type)] object process);
}
