using System.Diagnostics;
using System.Runtime.CompilerServices;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>Wraps DotNext's internal replication process for one node in one term.</summary>
/// <remarks>
/// Works around: DotNext hands the log only an entry reader, which neither identifies the receiver nor lets the log choose where
/// to start. This class accesses four of its private fields, which only <c>DotNextAssumptionTests</c> can check.
/// </remarks>
internal sealed class ReplicationProcess(ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> reader)
{
    private const string Type = "DotNext.Net.Cluster.Consensus.Raft.ReplicationUtils.ReplicationProcess`1[["
        + "DotNext.Net.Cluster.Consensus.Raft.Http.RaftClusterMember, DotNext.AspNetCore.Cluster]], DotNext.Net.Cluster";

    public long Term => TermOf(reader);

    /// <summary>The voter's endpoint, or null for a learner.</summary>
    public string? EndPoint => TagsOf(reader).FirstOrDefault(tag => tag.Key == "dotnext.raft.client.address").Value as string;

    /// <summary>Sends AppendEntries with this index and term as prevLogIndex and prevLogTerm.</summary>
    public Task<Result<ReplicationStatus>> SendAsync(long index, long term, JournalEntry[] entries, CancellationToken token)
    {
        PrecedingIndexOf(reader) = index;
        PrecedingTermOf(reader) = term;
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
