using DotNext.IO.Log;
using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>This voter's log entries, its term and its vote, all in a <see cref="Journal"/>. An entry counts only once it is on
/// disk.</summary>
internal sealed class VoterLog : IDisposable
{
    private readonly DataFolder _folder;
    private readonly long _bytesPerFile;
    private readonly TimeProvider? _time;

    /// <summary>Guards everything below.</summary>
    private readonly Lock _gate = new();
    private readonly LogTail _entries = new();
    private readonly Commitment _commitment;
    private Journal? _journal;
    private long _term;
    private byte[] _vote = [];
    private long _ledTerm;
    private bool _isInstalling;
    private Exception? _failure;

    public VoterLog(DataFolder folder, long bytesPerFile, TimeProvider? time = null)
    {
        (_folder, _bytesPerFile, _time) = (folder, bytesPerFile, time);
        _commitment = new Commitment(_entries);
    }

    /// <summary>Whether everything on disk has been read.</summary>
    public bool IsOpen { get; set; }

    /// <summary>Called when entries were committed. It must be quick: the thread has to write the next ones.</summary>
    public Action? HasCommitted { get; set; }

    /// <summary>Why the log no longer works, or null. The node must then start over.</summary>
    public Exception? Failure => _failure ?? _journal?.Failure;

    /// <summary>How long a write to disk takes.</summary>
    public TimeSpan WriteTime => _journal?.WriteTime ?? TimeSpan.Zero;

    /// <summary>Identifies the cluster by the node that founded it. Empty if unknown, as in data of older builds.</summary>
    public string History => _journal?.Owner.History ?? "";

    /// <summary>How far long messages for this log have come.</summary>
    public Progress Progress { get; } = new();

    /// <summary>Whether the last change of the voters has not been applied yet. Searches the log.</summary>
    public bool IsChangingVoters => Locked(
        static log => log._entries.FindConfiguration(log._entries.LastIndex)?.Index > log._commitment.Applied);

    public long Term => Volatile.Read(ref _term);

    public long LastIndex => Locked(static log => log._entries.LastIndex);

    public long Committed => Locked(static log => log._commitment.Index);

    /// <summary>The last entry that is in the state.</summary>
    public long Applied
    {
        get => Locked(static log => log._commitment.Applied);
        set
        {
            using Lock.Scope gate = _gate.EnterScope();
            _commitment.Applied = value;
        }
    }

    /// <summary>The voters, by <see cref="VoterName"/>.</summary>
    public IReadOnlyList<string> Voters
    {
        get => Locked(static log => log._commitment.Voters);
        set => Locked(_ => _commitment.Voters = value);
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
        Journal journal = _journal = new Journal(_folder.Journal, _entries.Add, _bytesPerFile, mayBeNew: !_folder.HasLog, _time);
        await journal.ClaimAsync(_folder);
        (_term, _vote) = (journal.Vote.Term, journal.Vote.Vote.ToArray());
        long start = snapshot?.Index ?? 0;
        _entries.RequireAllAfter(start);
        if (journal.Owner.SnapshotIndex > start)
        {
            throw new IntegrityException($"{_folder.Snapshots} lacks the snapshot up to entry {journal.Owner.SnapshotIndex}");
        }

        if (_entries.LastIndex < start || (_entries.Find(start) is { } last && last.Term != snapshot!.Term))
        {
            // A snapshot was installed, but the journal not yet cleared.
            _entries.Clear(start);
            journal.Clear(start);
        }

        _commitment.Open(start, journal.Committed);
        journal.Wrote = Commit;
        Commit();
    }

    /// <summary>Notes to which cluster the data belongs, if that is unknown.</summary>
    public void Found(string history) => OpenJournal.Found(history);

    public bool MayVoteFor(byte[] candidate) => Locked(_ => _vote.Length == 0 || candidate.SequenceEqual(_vote));

    /// <summary>Changes the term and the vote in it, and waits for the disk.</summary>
    public Task VoteAsync(long term, byte[] vote) => OpenJournal.SyncAsync(AddVote(term, vote));

    /// <summary>Changes the term. Does not wait for the disk: only votes and entries must not be lost, and they are written after
    /// this.</summary>
    public void ChangeTerm(long term, bool keepsVote) => AddVote(term, keepsVote ? _vote : []);

    public void Lead() => Locked(_ => _ledTerm = _term);

    /// <summary>Appends the entry with which a new leader begins its term. If this node has just been replaced, it may already
    /// know the new leader's term, but must not write an entry with it, which would be taken for the new leader's.</summary>
    public long AppendFirst(long term, byte[] content)
    {
        lock (_gate)
        {
            if (term != _term)
            {
                return _entries.LastIndex;
            }

            Lead();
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
        lock (_gate)
        {
            if (term != _term || _term != _ledTerm)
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
    public bool Has(long index, long term)
    {
        lock (_gate)
        {
            JournalEntry? known = _entries.Find(index);
            if (known is not null && known.Term != term && index <= _commitment.Index)
            {
                throw Fail(new IntegrityException(
                    $"a leader sent entry {index} of term {term}, but the one of term {known.Term} is committed here"));
            }

            return known?.Term == term || index <= _commitment.Index;
        }
    }

    /// <summary>Adds an entry of a leader, which replaces all later ones, unless it is known.</summary>
    public void Add(long index, long term, bool isConfiguration, byte[] content)
    {
        using Lock.Scope gate = _gate.EnterScope();
        ArgumentOutOfRangeException.ThrowIfGreaterThan(index, _entries.LastIndex + 1);
        if (!Has(index, term))
        {
            Add(new JournalEntry(index, term, isConfiguration, content));
        }
    }

    /// <summary>Waits until the entries up to this index are on disk.</summary>
    public Task SyncAsync(long index) => OpenJournal.SyncAsync(Locked(_ => _entries.Find(index)?.Place ?? 0));

    /// <summary>Returns the entries from this index on that the leader may send directly: those of its own term, up to a change
    /// of the voters. Null if it has written none yet, or no longer leads.</summary>
    public JournalEntry[]? FindNew(long term, long first)
    {
        using Lock.Scope gate = _gate.EnterScope();
        return _term != term || _ledTerm != term
            ? null
            : _entries.TakeMessage(first, entry => entry.Term == term && !entry.IsConfiguration);
    }

    /// <summary>Returns the message with the entries of <see cref="FindNew"/>, which may have to be read from disk.</summary>
    public NewEntries ReadNew(long term, long first, JournalEntry[] entries)
    {
        var message = new NewEntries { Term = term, First = first };
        lock (_gate)
        {
            // What a later leader has committed may differ from these entries.
            message.Committed = _term == term ? _commitment.Index : 0;
        }

        message.Entries.Add(Load(entries).Select(entry => UnsafeByteOperations.UnsafeWrap(entry.Content)));
        return message;
    }

    /// <inheritdoc cref="FindNew"/>
    public NewEntries? ReadNew(long term, long first) =>
        FindNew(term, first) is { } entries ? ReadNew(term, first, entries) : null;

    /// <summary>Stores new entries that the leader has sent directly, and waits for the disk on this thread.</summary>
    /// <returns>The last entry of the leader's term that is on disk here, or 0 if there is none.</returns>
    public long Store(NewEntries message)
    {
        Journal journal = OpenJournal;
        JournalEntry? last;
        lock (_gate)
        {
            if (_term != message.Term || _isInstalling)
            {
                return 0;
            }

            long index = message.First;
            foreach (ByteString content in message.Entries)
            {
                if (!Has(index, _term) && _entries.Find(index - 1)?.Term != _term)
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

        journal.Sync(last.Place);
        Agree(Math.Min(message.Committed, last.Index));
        return last.Index;
    }

    /// <summary>Commits what a majority of the voters has stored (<see cref="Commitment.Count"/>).</summary>
    /// <returns>Whether there is something new to apply.</returns>
    public bool CommitStored(long term, Func<long, string, long> storedBy)
    {
        using Lock.Scope gate = _gate.EnterScope();
        if (term != _term)
        {
            return false;
        }

        _commitment.Count(term, _folder.VoterName!.Authority, storedBy);
        return TryCommit();
    }

    /// <summary>Notes that a majority has stored the entries up to this index. They are committed as soon as they are on this
    /// node's disk, too.</summary>
    public void Agree(long index)
    {
        RequireOpen();
        lock (_gate)
        {
            _commitment.Agree(index);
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
        catch (IntegrityException damage)
        {
            Fail(damage);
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
        using Lock.Scope gate = _gate.EnterScope();
        return _entries.Slice(_commitment.Applied + 1, Math.Min(_commitment.Index, _commitment.Applied + max));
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
            lock (_gate)
            {
                isKnown = _entries.Find(index)?.Term == term;
                if (!isKnown)
                {
                    _entries.Clear(index);
                }

                _commitment.GoTo(index);
            }

            if (!isKnown)
            {
                await OwnThread.RunAsync(() => OpenJournal.Clear(index));
            }
        }
        finally
        {
            Locked(_ => _isInstalling = false);
        }
    }

    /// <summary>Keeps the content of all entries only on disk.</summary>
    public void ForgetContent() => Locked(_ => _entries.ForgetContent(bytesMax: 0));

    /// <summary>Deletes old entries that are in a snapshot.</summary>
    public void DeleteBefore(long index)
    {
        long first = OpenJournal.DeleteBefore(index);
        lock (_gate)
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
        using Lock.Scope gate = _gate.EnterScope();
        (_vote, _term) = (vote, term);
        return OpenJournal.AddVote(term, vote);
    }

    private void Add(JournalEntry entry)
    {
        _commitment.Add(entry);
        _journal!.Add(entry);
        _entries.Add(entry);
        LogMeters.Appended.Add(1);
        LogMeters.AppendedBytes.Record(entry.Length);
    }

    /// <summary>Commits what can be committed, and lets it be applied in the background.</summary>
    private void Commit()
    {
        if (Locked(log => log.TryCommit()))
        {
            HasCommitted?.Invoke();
        }
    }

    /// <returns>Whether there is something new to apply. The caller holds the lock.</returns>
    private bool TryCommit()
    {
        long count = _commitment.Advance(_journal!.Synced);
        if (count == 0)
        {
            return false;
        }

        LogMeters.Committed.Add(count);
        _journal.Committed = _commitment.Index;
        return IsOpen;
    }

    private T Locked<T>(Func<VoterLog, T> function)
    {
        using Lock.Scope gate = _gate.EnterScope();
        return function(this);
    }
}
