using DotNext.IO.Log;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>Raft's persistent state: the log, the current term and the vote, all stored in a <see cref="Journal"/>. An entry is
/// neither acknowledged nor committed here before it is durable.</summary>
/// <remarks>Invariants: appliedIndex ≤ commitIndex ≤ lastIndex, and i ≤ j ⇒ term(i) ≤ term(j).</remarks>
internal sealed class RaftLog : IDisposable
{
    private readonly DataDirectory _directory;
    private readonly VoterSet _voters;
    private readonly ClusterIdentity _identity;
    private readonly long _segmentBytes;
    private readonly TimeProvider _time;

    /// <summary>Guards the fields below. It is never held while waiting for a sync.</summary>
    private readonly Lock _lock = new();
    private readonly LogTail _entries = new();
    private readonly CommitTracker _commit;
    private Journal? _journal;
    private long _term;
    private byte[] _vote = [];
    private long _leaderTerm;
    private bool _isInstalling;
    private Exception? _failure;

    public RaftLog(DataDirectory directory, VoterSet voters, ClusterIdentity identity, long segmentBytes, TimeProvider time)
    {
        _directory = directory;
        _voters = voters;
        _identity = identity;
        _segmentBytes = segmentBytes;
        _time = time;
        _commit = new CommitTracker(_entries);
    }

    /// <summary>Whether startup recovery is complete: the snapshot is loaded and the committed entries are applied.</summary>
    public bool IsOpen { get; set; }

    /// <summary>The log calls this when the commit index advances. It must not block: it may run on the thread that writes the
    /// journal.</summary>
    public Action? OnCommitted { get; set; }

    /// <summary>The error that stopped the log, or null. The node must then restart.</summary>
    public Exception? Failure => _failure ?? _journal?.Failure;

    public TimeSpan WriteLatency => _journal?.WriteLatency ?? TimeSpan.Zero;

    /// <summary>The node ID of the bootstrap member. Empty if unknown, as in legacy data.</summary>
    public string ClusterId => _journal?.Origin.ClusterId ?? "";

    /// <summary>The progress of large incoming messages, which the leader polls.</summary>
    public TransferProgress Progress { get; } = new();

    /// <summary>Whether the latest configuration entry has yet to be applied. Scans the log.</summary>
    public bool IsChangingVoters => Locked(
        static log => log._entries.FindConfiguration(log._entries.LastIndex)?.Index > log._commit.AppliedIndex);

    /// <summary>Whether the state is being read from the disk or from the leader's snapshot.</summary>
    public bool IsLoading => !IsOpen || Locked(static log => log._isInstalling);

    public long Term => Volatile.Read(ref _term);

    public long LastIndex => Locked(static log => log._entries.LastIndex);

    public long CommitIndex => Locked(static log => log._commit.CommitIndex);

    /// <summary>The highest commit index that a probe has found on another voter; null while a voter that has just started is
    /// still asking.</summary>
    public long? ProbedCommitIndex { get; set; } = 0;

    /// <summary>
    /// Whether this voter may campaign. One that lacks a committed entry cannot win, unless a majority has forgotten that entry.
    /// That happens if old copies of their data directories are put back, and their leader would then overwrite the last copy.
    /// </summary>
    public bool HasProbedEntries => LastIndex >= ProbedCommitIndex;

    /// <summary>The index of the last entry applied to the state machine.</summary>
    public long AppliedIndex
    {
        get => Locked(static log => log._commit.AppliedIndex);
        set
        {
            using Lock.Scope scope = _lock.EnterScope();
            Assert(value <= _commit.CommitIndex, "appliedIndex <= commitIndex");
            _commit.AppliedIndex = value;
        }
    }

    private Journal OpenJournal
    {
        get
        {
            if (Failure is { } failure)
            {
                throw Fail(failure);
            }

            return _journal ?? throw new InvalidOperationException("the log is not open yet");
        }
    }

    /// <exception cref="LogFailedException">The log has failed.</exception>
    public void RequireOpen() => _ = OpenJournal;

    /// <summary>Replays the journal and reconciles it with the latest snapshot.</summary>
    /// <exception cref="IntegrityException">The journal is corrupt, or the snapshot that it builds on is missing.</exception>
    public async Task OpenAsync(SnapshotFile? snapshot)
    {
        var journal = new Journal(_directory.Journal, _entries.Add, _segmentBytes, mayBeNew: !_directory.HasLog, _time);
        _journal = journal;
        await journal.ClaimAsync(_directory);
        _identity.SetPersisted(ClusterId);
        _term = journal.Vote.Term;
        _vote = journal.Vote.Vote.ToArray();
        long start = snapshot?.Index ?? 0;
        _entries.RequireAllAfter(start);
        if (journal.Origin.SnapshotIndex > start)
        {
            throw new IntegrityException($"{_directory.Snapshots} lacks the snapshot up to entry {journal.Origin.SnapshotIndex}");
        }

        if (_entries.LastIndex < start || (_entries.Find(start) is { } last && last.Term != snapshot!.Term))
        {
            // The node stopped between installing a snapshot and clearing the journal.
            _entries.Clear(start);
            journal.Clear(start);
        }

        _commit.Open(start, journal.CommitIndex);
        journal.OnWritten = Commit;
        Commit();
    }

    /// <summary>Records the cluster ID, unless the journal already has one.</summary>
    public void SetClusterId(string clusterId)
    {
        OpenJournal.SetClusterId(clusterId);
        _identity.SetPersisted(ClusterId);
        CopyClusterId();
    }

    /// <summary>Updates <see cref="DataDirectory.ClusterId"/>. This may sync, so it must not run on the thread pool.</summary>
    public void CopyClusterId()
    {
        try
        {
            if (ClusterId.Length > 0 && ClusterId != _directory.ClusterId)
            {
                _directory.ClusterId = ClusterId;
            }
        }
        catch (IOException error)
        {
            throw Fail(error);
        }
    }

    /// <inheritdoc cref="Journal.FindLostFile"/>
    public string? FindLostFile() => _journal?.FindLostFile();

    public bool MayVoteFor(byte[] candidate) => Locked(_ => _vote.Length == 0 || candidate.SequenceEqual(_vote));

    /// <summary>Sets the term and the vote, and completes once both are durable.</summary>
    public Task VoteAsync(long term, byte[] vote) => OpenJournal.SyncAsync(AddVote(term, vote));

    /// <summary>Sets the term without syncing. Only votes and entries must be durable, and syncing one also syncs this earlier
    /// record.</summary>
    public void ChangeTerm(long term, bool keepsVote) => AddVote(term, keepsVote ? _vote : []);

    public void MarkLeaderTerm()
    {
        lock (_lock)
        {
            _leaderTerm = _term;
        }
    }

    /// <summary>Appends the no-op entry that opens a leader's term. Does nothing if the term has already moved on: a deposed
    /// leader's entry must never be mistaken for one of its successor's.</summary>
    public long AppendFirst(long term, byte[] content)
    {
        lock (_lock)
        {
            if (term != _term)
            {
                return _entries.LastIndex;
            }

            MarkLeaderTerm();
            return Append(term, content, proposed: null);
        }
    }

    /// <summary>Appends an entry as the leader of this term. The local write runs in parallel with replication.</summary>
    /// <exception cref="LeaderLostException">This node is not the leader of this term.</exception>
    /// <exception cref="InvalidOperationException">This is a configuration entry, and the previous one is still pending. Quorums
    /// of configurations that differ by two voters need not intersect.</exception>
    public long Append(long term, byte[] content, ProposedEntry? proposed, bool isConfiguration = false)
    {
        Journal journal = OpenJournal;
        long index;
        lock (_lock)
        {
            if (term != _term || _term != _leaderTerm)
            {
                throw new LeaderLostException(mayBeLogged: false);
            }

            if (isConfiguration && IsChangingVoters)
            {
                throw new InvalidOperationException("the previous membership change is not committed yet");
            }

            index = _entries.LastIndex + 1;
            Add(new JournalEntry(index, term, isConfiguration, content) { Proposed = proposed });
        }

        journal.BeginSync();
        return index;
    }

    /// <summary>Whether the log has an entry with this index and term. A compacted entry counts as a match.</summary>
    /// <exception cref="LogFailedException">The entry conflicts with a committed one.</exception>
    public bool Contains(long index, long term)
    {
        lock (_lock)
        {
            JournalEntry? known = _entries.Find(index);
            if (known is not null && known.Term != term && index <= _commit.CommitIndex)
            {
                throw Fail(new ForkedLogException(
                    $"a leader sent entry {index} of term {term}, but the one of term {known.Term} is committed here"));
            }

            return known?.Term == term || index <= _commit.CommitIndex;
        }
    }

    /// <summary>Appends an entry from the leader, truncating a conflicting suffix. Does nothing if the log already has the
    /// entry.</summary>
    public void Add(long index, long term, bool isConfiguration, byte[] content)
    {
        using Lock.Scope scope = _lock.EnterScope();
        ArgumentOutOfRangeException.ThrowIfGreaterThan(index, _entries.LastIndex + 1);
        if (!Contains(index, term))
        {
            Add(new JournalEntry(index, term, isConfiguration, content));
        }
    }

    /// <summary>Completes once the entries up to this index are durable.</summary>
    public Task SyncAsync(long index) => OpenJournal.SyncAsync(Locked(_ => _entries.Find(index)?.Offset ?? 0));

    /// <summary>Returns the entries from this index on that the leader may stream: those of its own term, up to the next
    /// configuration entry. Null if this node is not the leader of the term, or has not appended its no-op entry yet.</summary>
    public JournalEntry[]? FindStreamable(long term, long first)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (_term != term || _leaderTerm != term)
        {
            return null;
        }

        return _entries.TakeMessage(first, entry => entry.Term == term && !entry.IsConfiguration);
    }

    /// <summary>Builds the request for entries from <see cref="FindStreamable"/>. May read their content from disk.</summary>
    public AppendRequest CreateAppendRequest(long term, long first, JournalEntry[] entries)
    {
        var message = new AppendRequest { Term = term, First = first };
        lock (_lock)
        {
            // After a term change, the commit index may refer to entries that have replaced these.
            message.Committed = _term == term ? _commit.CommitIndex : 0;
        }

        message.Entries.Add(Load(entries).Select(entry => UnsafeByteOperations.UnsafeWrap(entry.Content)));
        return message;
    }

    /// <inheritdoc cref="FindStreamable"/>
    public AppendRequest? CreateAppendRequest(long term, long first) =>
        FindStreamable(term, first) is { } entries ? CreateAppendRequest(term, first, entries) : null;

    /// <summary>Appends streamed entries as a follower, and syncs them on the calling thread.</summary>
    /// <returns>The match index: the last durable entry of the leader's term, or 0 if there is none.</returns>
    public long HandleAppend(AppendRequest message)
    {
        Journal journal = OpenJournal;
        JournalEntry? last;
        lock (_lock)
        {
            if (_term != message.Term || _isInstalling)
            {
                return 0;
            }

            long index = message.First;
            foreach (ByteString content in message.Entries)
            {
                // Log matching: a new entry is accepted only directly after another one of this term.
                if (!Contains(index, _term) && _entries.Find(index - 1)?.Term != _term)
                {
                    break;
                }

                Add(index, _term, isConfiguration: false, content.ToByteArray());
                index++;
            }

            last = _entries.Find(_entries.LastIndex);
            if (last?.Term != _term)
            {
                return 0;
            }
        }

        journal.Sync(last.Offset);
        AdvanceCommitIndex(Math.Min(message.Committed, last.Index));
        return last.Index;
    }

    /// <summary>Advances the commit index from the voters' match indexes (<see cref="CommitTracker.CountQuorum"/>).</summary>
    /// <returns>Whether there are new entries to apply.</returns>
    public bool CommitByQuorum(long term, Func<long, string, long> matchIndexOf)
    {
        using Lock.Scope scope = _lock.EnterScope();

        // Count no quorum if the term has changed or the configuration is ahead of the commit index. A node that has just stopped
        // leading may have adopted a newer configuration, for which its old match indexes prove no majority.
        VoterConfiguration configuration = _voters.Configuration;
        if (term != _term || configuration.Version > _commit.CommitIndex)
        {
            return false;
        }

        _commit.CountQuorum(term, configuration.Names, _voters.Self, matchIndexOf);
        return TryCommit();
    }

    /// <summary>Records that a quorum has the entries up to this index. They are committed once they are also durable
    /// locally.</summary>
    public void AdvanceCommitIndex(long index)
    {
        RequireOpen();
        lock (_lock)
        {
            _commit.SetQuorumIndex(index);
        }

        Commit();
    }

    /// <summary>Returns as many entries of the range as fit in one message, without loading their content
    /// (<see cref="Load"/>).</summary>
    /// <returns>The entries. The array is empty if the first has been compacted, and null if the last does not exist.</returns>
    public JournalEntry[]? Find(long first, long last) =>
        Locked(_ => last > _entries.LastIndex ? null : _entries.TakeMessage(first, entry => entry.Index <= last));

    /// <summary>Like <see cref="Find"/>, but also loads the content.</summary>
    public JournalEntry[]? Read(long first, long last) => Find(first, last) is { } entries ? Load(entries) : null;

    /// <summary>Loads evicted content from disk. Corruption fails the log, so that the node restarts and gets its data from the
    /// other voters.</summary>
    public JournalEntry[] Load(JournalEntry[] entries)
    {
        try
        {
            return Array.ConvertAll(entries, entry => entry.Load());
        }
        catch (IntegrityException corruption)
        {
            Fail(corruption);
            throw;
        }
    }

    /// <summary>Returns the term of an entry, or null if it is not in the journal.</summary>
    public long? FindTerm(long index) => Locked(_ => _entries.Find(index)?.Term);

    /// <summary>Returns the latest configuration entry at or before an index, or null.</summary>
    public JournalEntry? FindConfiguration(long lastIndex) => Locked(_ => _entries.FindConfiguration(lastIndex));

    /// <summary>Returns the entries in (appliedIndex, min(commitIndex, appliedIndex + max)].</summary>
    public JournalEntry[] TakeCommitted(int max)
    {
        using Lock.Scope scope = _lock.EnterScope();
        return _entries.Slice(_commit.AppliedIndex + 1, Math.Min(_commit.CommitIndex, _commit.AppliedIndex + max));
    }

    /// <summary>Installs a snapshot. As in section 7 of the raft paper, later entries are kept only if the log contains the
    /// snapshot's last entry.</summary>
    public async Task InstallAsync(long index, long term, Func<Task> installAsync)
    {
        RequireOpen();
        try
        {
            lock (_lock)
            {
                _isInstalling = true;
            }

            await installAsync();
            bool hasLastEntry;
            lock (_lock)
            {
                hasLastEntry = _entries.Find(index)?.Term == term;
                if (!hasLastEntry)
                {
                    _entries.Clear(index);
                }

                _commit.ResetTo(index);
            }

            if (!hasLastEntry)
            {
                await DedicatedThread.RunAsync(() => OpenJournal.Clear(index));
            }
        }
        finally
        {
            lock (_lock)
            {
                _isInstalling = false;
            }
        }
    }

    /// <summary>Evicts the content of all written entries from memory.</summary>
    public void EvictContent()
    {
        // While the journal is replayed, the entries change without the lock.
        if (IsOpen)
        {
            lock (_lock)
            {
                _entries.Evict(maxBytes: 0);
            }
        }
    }

    /// <summary>Has the journal begin a new segment, and returns an index that no older one holds.</summary>
    public long BeginSegment()
    {
        OpenJournal.RollAtNextWrite();
        return LastIndex + 1;
    }

    /// <summary>Compacts the log. A snapshot must cover all entries before this index.</summary>
    /// <inheritdoc cref="JournalSegments.RemoveBefore" path="/param"/>
    public void DeleteBefore(long index, bool keepsPrevious = true)
    {
        Assert(index <= AppliedIndex + 1, "only applied entries are compacted");
        long first = OpenJournal.DeleteBefore(index, keepsPrevious);
        lock (_lock)
        {
            _entries.RemoveBefore(Math.Min(first, index));
        }
    }

    /// <summary>Marks the log as failed, and returns the exception to throw. The first error is kept.</summary>
    public LogFailedException Fail(Exception error)
    {
        _failure ??= error;
        return error as LogFailedException ?? new LogFailedException(error);
    }

    public void Dispose() => _journal?.Dispose();

    /// <summary>Fails the log on a violation, which restarts the node. Callers such as DotNext would swallow the exception.
    /// </summary>
    private void Assert(bool holds, string invariant)
    {
        if (!holds)
        {
            throw Fail(new InvariantException($"a log invariant is violated: {invariant}"));
        }
    }

    private long AddVote(long term, byte[] vote)
    {
        using Lock.Scope scope = _lock.EnterScope();
        Assert(term >= _term, "the term never decreases");
        Assert(term > _term || _vote.Length == 0 || vote.SequenceEqual(_vote), "a node votes at most once per term");
        _vote = vote;
        _term = term;
        return OpenJournal.AddVote(term, vote);
    }

    private void Add(JournalEntry entry)
    {
        Assert(entry.Index <= _entries.LastIndex + 1, "the log has no gaps");
        Assert(entry.Term >= (_entries.Find(entry.Index - 1)?.Term ?? 0), "terms never decrease along the log");
        _commit.Add(entry);
        _journal!.Add(entry);
        _entries.Add(entry);
        LogMetrics.Appended.Add(1);
        LogMetrics.AppendedBytes.Record(entry.Length);
    }

    /// <summary>Advances the commit index if possible, and schedules the new entries to be applied.</summary>
    private void Commit()
    {
        if (Locked(log => log.TryCommit()))
        {
            OnCommitted?.Invoke();
        }
    }

    /// <returns>Whether there are new entries to apply.</returns>
    /// <remarks>The caller holds the lock.</remarks>
    private bool TryCommit()
    {
        long count = _commit.Advance(_journal!.SyncedOffset);
        Assert(_commit.CommitIndex <= _entries.LastIndex, "commitIndex <= lastIndex");
        if (count == 0)
        {
            return false;
        }

        LogMetrics.Committed.Add(count);
        _journal.CommitIndex = _commit.CommitIndex;
        return IsOpen;
    }

    private T Locked<T>(Func<RaftLog, T> function)
    {
        using Lock.Scope scope = _lock.EnterScope();
        return function(this);
    }
}

/// <summary>The leader lacks an entry that is committed here, which raft rules out unless voters have forgotten it.</summary>
internal sealed class ForkedLogException(string message) : IntegrityException(message)
{
    /// <summary>Says what a fork on this node means for the cluster, and what to do.</summary>
    public static string Explain(string node) =>
        $"The log of {node} has forked from the leader's, and may hold jobs that the other voters lack. So the cluster "
        + $"accepts no jobs while that node runs. Keep its data, and see {Manual.Link("docs/recovery.md#a-log-has-forked")}.";
}
