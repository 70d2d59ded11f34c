using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Storage.Legacy;
using JobNode.Transport;

namespace JobNode.Raft.DotNext;

/// <summary>Exposes <see cref="RaftLog"/> to DotNext in place of its own write-ahead log.</summary>
/// <remarks>
/// Works around: DotNext's log acknowledges entries that are only in memory, truncates acknowledged entries when a stale message
/// arrives, and syncs four times per entry. Its interface has an internal setter, so only a subclass of that log can implement
/// it; the base log stays empty. The members below note four more workarounds: a sole voter's start, commits that must not
/// wait for the disk, reads of a truncated entry, and skipped configuration entries.
/// </remarks>
internal sealed class LogAdapter(
    DataDirectory directory,
    ReplicatedJobs jobs,
    RaftLog log,
    LogApplier applier,
    VoterSet voters)
    : WriteAheadLog(LegacyLog.OptionsFor(Path.Combine(directory.Root, "unused")), IStateMachine.CreateNoOp()), IPersistentState
{
    /// <summary>Decides what the leader's messages carry.</summary>
    public ReplicationRounds? Rounds { get; set; }

    long IPersistentState.Term => log.Term;

    long IAuditTrail.LastEntryIndex => log.LastIndex;

    long IAuditTrail.LastCommittedEntryIndex => log.CommitIndex;

    bool IAuditTrail.IsLogEntryLengthAlwaysPresented => true;

    /// <summary>Loads the snapshot and the journal. This precedes <see cref="InitializeAsync"/>.</summary>
    /// <exception cref="IntegrityException">The log is corrupt.</exception>
    /// <exception cref="InvalidDataException">The snapshot is corrupt.</exception>
    /// <exception cref="Jobs.NewerDataException">The data needs a newer version.</exception>
    /// <exception cref="LogFailedException">The disk cannot be written.</exception>
    public async Task LoadAsync(CancellationToken token = default)
    {
        try
        {
            // Loading can take a minute, and the API is already serving, so stay off the thread pool.
            await DedicatedThread.RunAsync(() => LegacyLog.ConvertAsync(directory, token)).Unwrap();
            await DedicatedThread.RunAsync(jobs.Load);
            await DedicatedThread.RunAsync(() => log.OpenAsync(jobs.Snapshot)).Unwrap();
            await DedicatedThread.RunAsync(directory.WriteLogMarker);
            await DedicatedThread.RunAsync(log.CopyClusterId);
        }
        catch (IOException error) when (error is not (IntegrityException or LogFailedException))
        {
            throw new LogFailedException(error);
        }
    }

    /// <summary>
    /// Commits and applies the whole log of a sole voter. This must precede DotNext's start: the log may promote a second voter,
    /// and DotNext never starts a leader whose configuration grows meanwhile.
    /// </summary>
    /// <exception cref="LogFailedException">The disk cannot be written, or an entry cannot be applied.</exception>
    public async Task CommitIfSoleVoterAsync()
    {
        if (!voters.IsSoleVoter)
        {
            return;
        }

        // DotNext makes a sole voter leader without an election, in its old term. Entries that it lost in a crash may survive on
        // a learner, so a new term is needed to tell new entries from those.
        await log.VoteAsync(log.Term + 1, []);
        string clusterId = directory.NodeId + (jobs.IsRestored ? ClusterIdentity.RestoredSuffix : "");
        await DedicatedThread.RunAsync(() => log.SetClusterId(clusterId));
        log.AdvanceCommitIndex(log.LastIndex);
        await ApplyCommittedAsync();
    }

    /// <summary>Applies the committed entries, and opens the log. DotNext calls this as it starts.</summary>
    /// <exception cref="LogFailedException">The disk cannot be written, or an entry cannot be applied.</exception>
    public override async Task InitializeAsync(CancellationToken token = default)
    {
        log.MarkLeaderTerm();
        await ApplyCommittedAsync();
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
        if (entry is EmptyLogEntry)
        {
            return log.AppendFirst(entry.Term, content);
        }

        var proposed = (entry as IInputLogEntry)?.Context as ProposedEntry;
        return log.Append(entry.Term, content, proposed, entry.IsConfiguration);
    }

    /// <summary>Appends entries as a follower, and syncs them. Entries that the log already has are skipped, so that a stale
    /// message cannot truncate later ones.</summary>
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

        // Even the reply to a heartbeat acknowledges the preceding entry, so that one must be durable too.
        await log.SyncAsync(index - 1);
    }

    /// <summary>Installs a snapshot from the leader.</summary>
    ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<TEntry>(TEntry entry, long startIndex, CancellationToken token) =>
        new(applier.InstallAsync(entry, startIndex, entry.Term, token));

    /// <summary>Does not wait for the local sync, because DotNext sends no heartbeats until this returns.</summary>
    ValueTask<long> IAuditTrail.CommitAsync(long endIndex, CancellationToken token)
    {
        long before = log.CommitIndex;
        log.AdvanceCommitIndex(endIndex);
        return new(log.CommitIndex - before);
    }

    ValueTask IAuditTrail.WaitForApplyAsync(long index, CancellationToken token) => new(applier.WaitAsync(index, token));

    ValueTask IAuditTrail.WaitForApplyAsync(CancellationToken token) => new(applier.WaitAsync(log.AppliedIndex + 1, token));

    /// <summary>DotNext reads entries to replicate them or to look up a term. For a compacted entry, it gets the newest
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
            // DotNext reads the last entry's term while it prepares an election. If a new leader has just truncated that entry,
            // throwing would stop raft on this node for good.
            return await reader.ReadAsync<EmptyLogEntry, EmptyLogEntry[]>([new EmptyLogEntry { Term = 0 }], null, token);
        }

        bool isCompacted = startIndex <= endIndex && entries.Length == 0;
        if (isCompacted && jobs.Snapshot is { } snapshot)
        {
            return await reader.ReadAsync<IRaftLogEntry, IRaftLogEntry[]>([snapshot], snapshot.Index, token);
        }

        return await reader.ReadAsync<JournalEntry, JournalEntry[]>(entries, null, token);
    }

    private static byte[] BytesOf(ClusterMemberId member)
    {
        byte[] bytes = new byte[ClusterMemberId.Size];
        member.Format(bytes);
        return bytes;
    }

    private async Task ApplyCommittedAsync()
    {
        await DedicatedThread.RunAsync(applier.ApplyAsync).Unwrap();
        log.RequireOpen();
    }

    /// <summary>
    /// Commits and applies the latest configuration entry up to an index, before the next one is appended. It is known to be
    /// committed, since leaders make one change at a time. DotNext only uses a configuration once it is committed, so a follower
    /// could otherwise fall two behind, and quorums of configurations that differ by two voters need not intersect.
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
