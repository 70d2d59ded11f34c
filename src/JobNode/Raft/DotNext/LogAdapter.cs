using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Storage.Legacy;

namespace JobNode.Raft.DotNext;

/// <summary>Lets DotNext's raft use this node's log.</summary>
/// <remarks>
/// Only a class that derives from DotNext's own log can implement the interface, because one of its setters is internal. The log
/// of the base is unused and stays empty.
/// </remarks>
internal sealed class LogAdapter(
    DataDirectory directory,
    ReplicatedJobs jobs,
    RaftLog log,
    LogApplier applier,
    VoterSet voters,
    VoterStorage? voterStorage = null)
    : WriteAheadLog(LegacyLog.OptionsFor(Path.Combine(directory.Root, "unused")), IStateMachine.CreateNoOp()), IPersistentState
{
    /// <summary>Decides what the leader's messages carry.</summary>
    public ReplicationRounds? Rounds { get; set; }

    long IPersistentState.Term => log.Term;

    long IAuditTrail.LastEntryIndex => log.LastIndex;

    long IAuditTrail.LastCommittedEntryIndex => log.CommitIndex;

    bool IAuditTrail.IsLogEntryLengthAlwaysPresented => true;

    /// <summary>Reads everything on disk.</summary>
    /// <exception cref="IntegrityException">The log is damaged.</exception>
    /// <exception cref="InvalidDataException">The snapshot is damaged.</exception>
    /// <exception cref="LogFailedException">The disk cannot be written.</exception>
    public override async Task InitializeAsync(CancellationToken token = default)
    {
        try
        {
            await (voterStorage?.OpenAsync(token) ?? Task.CompletedTask);

            // It may take a minute, and the API already answers.
            await DedicatedThread.RunAsync(() => LegacyLog.ConvertAsync(directory, token)).Unwrap();
            await DedicatedThread.RunAsync(jobs.Load);
            await DedicatedThread.RunAsync(() => log.OpenAsync(jobs.Snapshot)).Unwrap();
            await DedicatedThread.RunAsync(directory.WriteLogMarker);
        }
        catch (IOException error) when (error is not (IntegrityException or LogFailedException))
        {
            throw new LogFailedException(error);
        }

        if (voters.IsSoleVoter)
        {
            // A lone voter becomes leader without an election, in its old term. Entries that it lost in a crash may still exist
            // on a node that was about to join, so it needs a new term to distinguish new entries from those.
            await log.VoteAsync(log.Term + 1, []);
            log.SetClusterId(directory.NodeId);
            log.AdvanceCommitIndex(log.LastIndex);
        }

        log.MarkLeaderTerm();
        await DedicatedThread.RunAsync(applier.ApplyAsync).Unwrap();
        log.RequireOpen();
        log.OnCommitted = () => ThreadPool.UnsafeQueueUserWorkItem(
            applier => _ = applier.ApplyAsync(), applier, preferLocal: false);
        log.IsOpen = true;
    }

    bool IPersistentState.IsVotedFor(in ClusterMemberId id) => log.MayVoteFor(BytesOf(id));

    async ValueTask<long> IPersistentState.IncrementTermAsync(ClusterMemberId member, CancellationToken token)
    {
        long term = log.Term + 1;
        await log.VoteAsync(term, BytesOf(member));
        return term;
    }

    ValueTask IPersistentState.UpdateTermAsync(long term, bool resetLastVote, CancellationToken token)
    {
        log.ChangeTerm(term, keepsVote: !resetLastVote);
        return ValueTask.CompletedTask;
    }

    ValueTask IPersistentState.UpdateVotedForAsync(ClusterMemberId member, CancellationToken token) =>
        new(log.VoteAsync(log.Term, BytesOf(member)));

    /// <summary>Appends an entry as the leader.</summary>
    async ValueTask<long> IAuditTrail<IRaftLogEntry>.AppendAsync<TEntry>(TEntry entry, CancellationToken token)
    {
        byte[] content = await entry.ToByteArrayAsync(token: token);
        return entry is EmptyLogEntry
            ? log.AppendFirst(entry.Term, content)
            : log.Append(entry.Term, content, (entry as IInputLogEntry)?.Context as ProposedEntry, entry.IsConfiguration);
    }

    /// <summary>Appends entries as a follower, and waits for the disk. Skips those that it has, because a late message must not
    /// remove later entries.</summary>
    async ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<TEntry>(
        ILogEntryProducer<TEntry> entries, long startIndex, bool skipCommitted, CancellationToken token)
    {
        long index = startIndex;
        for (; await entries.MoveNextAsync(); index++)
        {
            TEntry entry = entries.Current;
            if (!log.Contains(index, entry.Term))
            {
                byte[] content = await entry.ToByteArrayAsync(token: token);
                if (entry.IsConfiguration)
                {
                    await CommitConfigurationAsync(index - 1, token);
                }

                log.Add(index, entry.Term, entry.IsConfiguration, content);
            }
        }

        // Even without entries, the answer says that this node has the one before.
        await log.SyncAsync(index - 1);
    }

    /// <summary>Installs a snapshot from the leader.</summary>
    ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<TEntry>(TEntry entry, long startIndex, CancellationToken token) =>
        new(applier.InstallAsync(entry, startIndex, token));

    /// <summary>Does not wait for this node's disk, because the leader sends no heartbeats meanwhile.</summary>
    ValueTask<long> IAuditTrail.CommitAsync(long endIndex, CancellationToken token)
    {
        long before = log.CommitIndex;
        log.AdvanceCommitIndex(endIndex);
        return new(log.CommitIndex - before);
    }

    ValueTask IAuditTrail.WaitForApplyAsync(long index, CancellationToken token) => new(applier.WaitAsync(index, token));

    ValueTask IAuditTrail.WaitForApplyAsync(CancellationToken token) => new(applier.WaitAsync(log.AppliedIndex + 1, token));

    /// <summary>DotNext reads entries to send them, or to learn a term. For an entry that is no longer there, it gets the newest
    /// snapshot.</summary>
    async ValueTask<TResult> IAuditTrail<IRaftLogEntry>.ReadAsync<TResult>(
        ILogEntryConsumer<IRaftLogEntry, TResult> reader, long startIndex, long endIndex, CancellationToken token)
    {
        if (reader is ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> sender)
        {
            return (TResult)(object)await Rounds!.SendAsync(sender, startIndex, endIndex, token);
        }

        if (log.Find(startIndex, endIndex) is not { } entries)
        {
            // DotNext asks for the term of the last entry while it prepares an election. If a new leader has just removed that
            // entry, an exception would end raft on this node.
            return await reader.ReadAsync<EmptyLogEntry, EmptyLogEntry[]>([new EmptyLogEntry { Term = 0 }], null, token);
        }

        return startIndex <= endIndex && entries.Length == 0 && jobs.Snapshot is { } snapshot
            ? await reader.ReadAsync<IRaftLogEntry, IRaftLogEntry[]>([snapshot], snapshot.Index, token)
            : await reader.ReadAsync<JournalEntry, JournalEntry[]>(entries, null, token);
    }

    private static byte[] BytesOf(ClusterMemberId member)
    {
        byte[] bytes = new byte[ClusterMemberId.Size];
        member.Format(bytes);
        return bytes;
    }

    /// <summary>
    /// Applies the last change of the voters before an index. Leaders commit each change before the next one, so it is committed.
    /// A node must not skip one: majorities of voters that differ by two need not overlap.
    /// </summary>
    private async Task CommitConfigurationAsync(long lastIndex, CancellationToken token)
    {
        if (log.FindConfiguration(lastIndex) is { } last && last.Index > log.AppliedIndex)
        {
            await log.SyncAsync(last.Index);
            log.AdvanceCommitIndex(last.Index);
            await applier.WaitAsync(last.Index, token);
        }
    }
}
