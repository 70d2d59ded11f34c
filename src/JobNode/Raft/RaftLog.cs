using DotNext.IO.Log;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>This voter's log entries, its term and its vote, all in a <see cref="Journal"/>. An entry counts only once it is on
/// disk.</summary>
internal sealed class RaftLog : IDisposable
{
    private readonly DataDirectory _directory;
    private readonly VoterSet _voters;
    private readonly ClusterIdentity _identity;
    private readonly long _segmentBytes;
    private readonly TimeProvider _time;

    /// <summary>Guards everything below.</summary>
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
        (_directory, _voters, _identity, _segmentBytes, _time) = (directory, voters, identity, segmentBytes, time);
        _commit = new CommitTracker(_entries);
    }

    /// <summary>Whether everything on disk has been read.</summary>
    public bool IsOpen { get; set; }

    /// <summary>Called when entries were committed. It must be quick: the thread has to write the next ones.</summary>
    public Action? OnCommitted { get; set; }

    /// <summary>Why the log no longer works, or null. The node must then start over.</summary>
    public Exception? Failure => _failure ?? _journal?.Failure;

    /// <summary>How long a write to disk takes.</summary>
    public TimeSpan WriteLatency => _journal?.WriteLatency ?? TimeSpan.Zero;

    /// <summary>Identifies the cluster by the node that founded it. Empty if unknown, as in data of older builds.</summary>
    public string ClusterId => _journal?.Owner.ClusterId ?? "";

    /// <summary>How far long messages for this log have come.</summary>
    public TransferProgress Progress { get; } = new();

    /// <summary>Whether the last change of the voters has not been applied yet. Searches the log.</summary>
    public bool IsChangingVoters => Locked(
        static log => log._entries.FindConfiguration(log._entries.LastIndex)?.Index > log._commit.AppliedIndex);

    public long Term => Volatile.Read(ref _term);

    public long LastIndex => Locked(static log => log._entries.LastIndex);

    public long CommitIndex => Locked(static log => log._commit.CommitIndex);

    /// <summary>The last entry that is in the state.</summary>
    public long AppliedIndex
    {
        get => Locked(static log => log._commit.AppliedIndex);
        set
        {
            using Lock.Scope scope = _lock.EnterScope();
            Invariant.That(value <= _commit.CommitIndex, "appliedIndex <= commitIndex");
            _commit.AppliedIndex = value;
        }
    }

    private Journal OpenJournal => Failure is { } failure
        ? throw Fail(failure)
        : _journal ?? throw new InvalidOperationException("the log is not open yet");

    /// <exception cref="LogFailedException">The log no longer works.</exception>
    public void RequireOpen() => _ = OpenJournal;

    /// <summary>Reads the journal, and compares it with the newest snapshot.</summary>
    /// <exception cref="IntegrityException">It is damaged.</exception>
    public async Task OpenAsync(SnapshotFile? snapshot)
    {
        Journal journal = _journal = new Journal(_directory.Journal, _entries.Add, _segmentBytes, mayBeNew: !_directory.HasLog, _time);
        await journal.ClaimAsync(_directory);
        _identity.SetPersisted(ClusterId);
        (_term, _vote) = (journal.Vote.Term, journal.Vote.Vote.ToArray());
        long start = snapshot?.Index ?? 0;
        _entries.RequireAllAfter(start);
        if (journal.Owner.SnapshotIndex > start)
        {
            throw new IntegrityException($"{_directory.Snapshots} lacks the snapshot up to entry {journal.Owner.SnapshotIndex}");
        }

        if (_entries.LastIndex < start || (_entries.Find(start) is { } last && last.Term != snapshot!.Term))
        {
            // A snapshot was installed, but the journal not yet cleared.
            _entries.Clear(start);
            journal.Clear(start);
        }

        _commit.Open(start, journal.CommitIndex);
        journal.OnWritten = Commit;
        Commit();
    }

    /// <summary>Notes to which cluster the data belongs, if that is unknown.</summary>
    public void SetClusterId(string clusterId)
    {
        OpenJournal.SetClusterId(clusterId);
        _identity.SetPersisted(ClusterId);
    }

    public bool MayVoteFor(byte[] candidate) => Locked(_ => _vote.Length == 0 || candidate.SequenceEqual(_vote));

    /// <summary>Changes the term and the vote in it, and waits for the disk.</summary>
    public Task VoteAsync(long term, byte[] vote) => OpenJournal.SyncAsync(AddVote(term, vote));

    /// <summary>Changes the term. Does not wait for the disk: only votes and entries must not be lost, and they are written after
    /// this.</summary>
    public void ChangeTerm(long term, bool keepsVote) => AddVote(term, keepsVote ? _vote : []);

    public void MarkLeaderTerm() => Locked(_ => _leaderTerm = _term);

    /// <summary>Appends the entry with which a new leader begins its term. If this node has just been replaced, it may already
    /// know the new leader's term, but must not write an entry with it, which would be taken for the new leader's.</summary>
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

    /// <summary>Appends an entry as the leader of this term. It is written while it is sent to the others.</summary>
    /// <exception cref="LeaderLostException">This node no longer leads.</exception>
    /// <exception cref="InvalidOperationException">It would change the voters while an earlier change is pending. Majorities
    /// of voters that differ by two need not overlap.</exception>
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
                throw new InvalidOperationException("the last change of the voters is not committed yet");
            }

            index = _entries.LastIndex + 1;
            Add(new JournalEntry(index, term, isConfiguration, content) { Proposed = proposed });
        }

        journal.BeginSync();
        return index;
    }

    /// <summary>Whether this entry is known here.</summary>
    /// <exception cref="LogFailedException">It conflicts with a committed one.</exception>
    public bool Contains(long index, long term)
    {
        lock (_lock)
        {
            JournalEntry? known = _entries.Find(index);
            if (known is not null && known.Term != term && index <= _commit.CommitIndex)
            {
                throw Fail(new IntegrityException(
                    $"a leader sent entry {index} of term {term}, but the one of term {known.Term} is committed here"));
            }

            return known?.Term == term || index <= _commit.CommitIndex;
        }
    }

    /// <summary>Adds an entry of a leader, which replaces all later ones, unless it is known.</summary>
    public void Add(long index, long term, bool isConfiguration, byte[] content)
    {
        using Lock.Scope scope = _lock.EnterScope();
        ArgumentOutOfRangeException.ThrowIfGreaterThan(index, _entries.LastIndex + 1);
        if (!Contains(index, term))
        {
            Add(new JournalEntry(index, term, isConfiguration, content));
        }
    }

    /// <summary>Waits until the entries up to this index are on disk.</summary>
    public Task SyncAsync(long index) => OpenJournal.SyncAsync(Locked(_ => _entries.Find(index)?.Offset ?? 0));

    /// <summary>Returns the entries from this index on that the leader may send directly: those of its own term, up to a change
    /// of the voters. Null if it has written none yet, or no longer leads.</summary>
    public JournalEntry[]? FindStreamable(long term, long first)
    {
        using Lock.Scope scope = _lock.EnterScope();
        return _term != term || _leaderTerm != term
            ? null
            : _entries.TakeMessage(first, entry => entry.Term == term && !entry.IsConfiguration);
    }

    /// <summary>Returns the message with the entries of <see cref="FindStreamable"/>, which may have to be read from disk.</summary>
    public AppendRequest CreateAppendRequest(long term, long first, JournalEntry[] entries)
    {
        var message = new AppendRequest { Term = term, First = first };
        lock (_lock)
        {
            // What a later leader has committed may differ from these entries.
            message.Committed = _term == term ? _commit.CommitIndex : 0;
        }

        message.Entries.Add(Load(entries).Select(entry => UnsafeByteOperations.UnsafeWrap(entry.Content)));
        return message;
    }

    /// <inheritdoc cref="FindStreamable"/>
    public AppendRequest? CreateAppendRequest(long term, long first) =>
        FindStreamable(term, first) is { } entries ? CreateAppendRequest(term, first, entries) : null;

    /// <summary>Stores new entries that the leader has sent directly, and waits for the disk on this thread.</summary>
    /// <returns>The last entry of the leader's term that is on disk here, or 0 if there is none.</returns>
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
                if (!Contains(index, _term) && _entries.Find(index - 1)?.Term != _term)
                {
                    break;
                }

                Add(index++, _term, isConfiguration: false, content.ToByteArray());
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

    /// <summary>Commits what a majority of the voters has stored (<see cref="CommitTracker.CountQuorum"/>).</summary>
    /// <returns>Whether there is something new to apply.</returns>
    public bool CommitByQuorum(long term, Func<long, string, long> matchIndexOf)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (term != _term)
        {
            return false;
        }

        _commit.CountQuorum(term, _voters.Names, _voters.Self, matchIndexOf);
        return TryCommit();
    }

    /// <summary>Notes that a majority has stored the entries up to this index. They are committed as soon as they are on this
    /// node's disk, too.</summary>
    public void AdvanceCommitIndex(long index)
    {
        RequireOpen();
        lock (_lock)
        {
            _commit.SetQuorumIndex(index);
        }

        Commit();
    }

    /// <summary>Finds entries, as many as fit into a message. Does not read their content (<see cref="Load"/>).</summary>
    /// <returns>None if the first one is only in the snapshot; null if the last one does not exist.</returns>
    public JournalEntry[]? Find(long first, long last) =>
        Locked(_ => last > _entries.LastIndex ? null : _entries.TakeMessage(first, entry => entry.Index <= last));

    /// <summary>Like <see cref="Find"/>, with their content.</summary>
    public JournalEntry[]? Read(long first, long last) => Find(first, last) is { } entries ? Load(entries) : null;

    /// <summary>Reads what is only on disk. If that has changed, this node must start over with the data of the others.</summary>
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

    /// <summary>Returns the last change of the voters up to an index, or null.</summary>
    public JournalEntry? FindConfiguration(long lastIndex) => Locked(_ => _entries.FindConfiguration(lastIndex));

    /// <summary>Returns the next committed entries that are not in the state yet.</summary>
    public JournalEntry[] TakeCommitted(int max)
    {
        using Lock.Scope scope = _lock.EnterScope();
        return _entries.Slice(_commit.AppliedIndex + 1, Math.Min(_commit.CommitIndex, _commit.AppliedIndex + max));
    }

    /// <summary>Installs a snapshot instead of the entries up to its last one. Keeps later ones if they belong to it.</summary>
    public async Task InstallAsync(long index, long term, Func<Task> installAsync)
    {
        RequireOpen();
        try
        {
            Locked(_ => _isInstalling = true);
            await installAsync();
            bool isKnown;
            lock (_lock)
            {
                isKnown = _entries.Find(index)?.Term == term;
                if (!isKnown)
                {
                    _entries.Clear(index);
                }

                _commit.ResetTo(index);
            }

            if (!isKnown)
            {
                await DedicatedThread.RunAsync(() => OpenJournal.Clear(index));
            }
        }
        finally
        {
            Locked(_ => _isInstalling = false);
        }
    }

    /// <summary>Keeps the content of all entries only on disk.</summary>
    public void EvictContent() => Locked(_ => _entries.Evict(maxBytes: 0));

    /// <summary>Deletes old entries that are in a snapshot.</summary>
    public void DeleteBefore(long index)
    {
        Invariant.That(index <= AppliedIndex + 1, "only applied entries are compacted");
        long first = OpenJournal.DeleteBefore(index);
        lock (_lock)
        {
            _entries.RemoveBefore(Math.Min(first, index));
        }
    }

    /// <summary>Stops this log, and returns what to throw.</summary>
    public LogFailedException Fail(Exception error)
    {
        _failure ??= error;
        return error as LogFailedException ?? new LogFailedException(error);
    }

    public void Dispose() => _journal?.Dispose();

    private long AddVote(long term, byte[] vote)
    {
        using Lock.Scope scope = _lock.EnterScope();
        Invariant.That(term >= _term, "the term never decreases");
        Invariant.That(term > _term || _vote.Length == 0 || vote.SequenceEqual(_vote), "a node votes at most once per term");
        (_vote, _term) = (vote, term);
        return OpenJournal.AddVote(term, vote);
    }

    private void Add(JournalEntry entry)
    {
        Invariant.That(entry.Index <= _entries.LastIndex + 1, "the log has no gaps");
        Invariant.That(entry.Term >= (_entries.Find(entry.Index - 1)?.Term ?? 0), "terms never decrease along the log");
        _commit.Add(entry);
        _journal!.Add(entry);
        _entries.Add(entry);
        LogMetrics.Appended.Add(1);
        LogMetrics.AppendedBytes.Record(entry.Length);
    }

    /// <summary>Commits what can be committed, and lets it be applied in the background.</summary>
    private void Commit()
    {
        if (Locked(log => log.TryCommit()))
        {
            OnCommitted?.Invoke();
        }
    }

    /// <returns>Whether there is something new to apply. The caller holds the lock.</returns>
    private bool TryCommit()
    {
        long count = _commit.Advance(_journal!.SyncedOffset);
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
