using DotNext.IO.Log;
using Google.Protobuf;
using JobNode.Health;
using JobNode.Protocol;

namespace JobNode.Storage;

/// <summary>
/// An append-only record of log entries and votes, in files of limited size. Everything that is waiting is written as one block,
/// with a single sync. An entry replaces all earlier ones with the same or a higher index.
/// </summary>
/// <remarks>Lock order: <see cref="_disk"/>, then <see cref="_gate"/>.</remarks>
internal sealed class Journal : IDisposable
{
    /// <summary>The number of writes in <see cref="WriteTime"/>, roughly.</summary>
    private const int WritesAveraged = 8;

    /// <summary>How long after a write the index up to which the log is committed is written.</summary>
    private static readonly TimeSpan PauseBeforeCommitted = TimeSpan.FromSeconds(1);

    private const long NotWriting = long.MinValue;

    private readonly long _bytesPerFile;
    private readonly TimeProvider _time;

    /// <summary>Guards the files. Held during a write, which may take seconds.</summary>
    private readonly Lock _disk = new();
    private readonly JournalFiles _files;
    private JournalBlock _writing = new();
    private readonly ITimer _committedTimer;
    private volatile bool _isCommittedDue;
    private volatile bool _isCommittedWritten;
    private readonly JournalBlock _committedBlock = new();

    /// <summary>Guards what is waiting to be written, and who is waiting for that.</summary>
    private readonly Lock _gate = new();
    private readonly LogWaiters _waiting = new();
    private JournalBlock _filling = new();
    private long _added;
    private long _synced;
    private long _committed;

    private readonly AutoResetEvent _wake = new(false);
    private long _writeTicks;
    private long _writeBegan = NotWriting;
    private int _writes;

    /// <summary>Opens a journal, or creates it if it may be new.</summary>
    /// <exception cref="IntegrityException">It is damaged or missing.</exception>
    public Journal(
        string folder,
        Action<JournalEntry> entryRead,
        long bytesPerFile = 64 << 20,
        bool mayBeNew = true,
        TimeProvider? time = null)
    {
        (_bytesPerFile, _time) = (bytesPerFile, time ?? TimeProvider.System);
        if (mayBeNew)
        {
            Directory.CreateDirectory(folder);
        }

        _files = new JournalFiles(folder, FileAccess.ReadWrite);
        try
        {
            _files.Read(entryRead, Note, mayBeNew);
            _files.Continue(Head());
        }
        catch
        {
            _files.Dispose();
            throw;
        }

        _committedTimer = _time.CreateTimer(
            _ =>
            {
                _isCommittedDue = true;
                _wake.Set();
            },
            state: null,
            PauseBeforeCommitted,
            Timeout.InfiniteTimeSpan);

        // Syncs may take seconds. On a thread of the pool, which has few, they would delay heartbeats.
        new Thread(WriteWhenWoken) { IsBackground = true, Name = "journal" }.Start();
    }

    /// <summary>Called after each write. It must be quick, because it delays the next one.</summary>
    public Action? Wrote { get; set; }

    /// <summary>The last term, and the vote in it.</summary>
    public (long Term, ReadOnlyMemory<byte> Vote) Vote { get; private set; }

    public JournalOwner Owner { get; private set; } = new();

    /// <summary>The entries up to this index will never be replaced. It is written down soon, so that after a restart, this node
    /// knows its jobs before there is a leader.</summary>
    public long Committed
    {
        get => Volatile.Read(ref _committed);
        set
        {
            Volatile.Write(ref _committed, value);
            if (_isCommittedWritten)
            {
                _isCommittedWritten = false;
                _wake.Set();
            }
        }
    }

    /// <summary>Everything up to this place is on disk.</summary>
    public long Synced => Volatile.Read(ref _synced);

    /// <summary>How long a write takes, on average over the last ones, or how long the running one has taken if that is
    /// longer: it may never end.</summary>
    public TimeSpan WriteTime => new(Math.Max(
        Volatile.Read(ref _writeBegan) is not NotWriting and var began ? _time.GetElapsedTime(began).Ticks : 0,
        Volatile.Read(ref _writeTicks)));

    /// <summary>Why nothing can be written any more, or null.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Reads the log entries of a journal without changing it.</summary>
    /// <inheritdoc cref="Journal(string, Action{JournalEntry}, long, bool, TimeProvider)"/>
    public static void Read(string folder, Action<JournalEntry> entryRead, bool mayBeNew) =>
        new JournalFiles(folder, FileAccess.Read).Read(entryRead, _ => { }, mayBeNew);

    /// <summary>Adds a log entry to the next block, and sets its place.</summary>
    public void Add(JournalEntry entry)
    {
        lock (_gate)
        {
            _added += _filling.Add(entry);
            entry.Place = _added;
        }
    }

    /// <summary>Adds the term and the vote in it.</summary>
    /// <returns>The place of this record.</returns>
    public long AddVote(long term, ReadOnlyMemory<byte> vote) => AddOther(new(RecordKind.Vote, 0, term, vote, 0));

    /// <summary>Notes whose journal it is, once the rest of the directory is on disk: new entries will depend on it.</summary>
    /// <exception cref="IntegrityException">It belongs to another node.</exception>
    public async Task ClaimAsync(DataFolder folder)
    {
        folder.Sync();
        if (Owner.Node.Length == 0)
        {
            await SyncAsync(AddOwner(
                new JournalOwner(Owner) { Node = folder.NodeId, History = folder.Founders.FirstOrDefault("") }));
        }
        else if (Owner.Node != folder.NodeId)
        {
            throw new IntegrityException($"{folder.Journal} belongs to another node, {Owner.Node}");
        }
    }

    /// <summary>Notes to which cluster the data belongs, if that is unknown. Waits for the disk: a node that has saved
    /// a list of voters is never told again, and would accept the messages of any cluster.</summary>
    public void Found(string history)
    {
        if (Owner.History.Length == 0 && history.Length > 0)
        {
            Sync(AddOwner(new JournalOwner(Owner) { History = history }));
        }
    }

    /// <summary>Starts to write everything that was added, without waiting for it.</summary>
    public void BeginSync() => _wake.Set();

    /// <summary>Writes everything up to this place on the calling thread, which saves a change of threads.</summary>
    /// <exception cref="LogFailedException">It cannot be written.</exception>
    public void Sync(long place)
    {
        lock (_disk)
        {
            if (Synced < place)
            {
                if (_isCommittedWritten)
                {
                    // The thread that writes how far the log is committed sleeps until there is something new.
                    _wake.Set();
                }

                Write();
            }
        }

        Wrote?.Invoke();
    }

    /// <summary>Waits until everything up to this place is on disk.</summary>
    /// <exception cref="LogFailedException">It cannot be written.</exception>
    public Task SyncAsync(long place)
    {
        var synced = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_gate)
        {
            if (_synced >= place)
            {
                return Task.CompletedTask;
            }

            if (Failure is not null)
            {
                return Task.FromException(new LogFailedException(Failure));
            }

            _waiting.Add(place, synced);
        }

        _wake.Set();
        return synced.Task;
    }

    /// <summary>Deletes old files that have only entries before this index.</summary>
    /// <returns>The first index that is left.</returns>
    public long DeleteBefore(long index)
    {
        lock (_disk)
        {
            return _files.DeleteBefore(index);
        }
    }

    /// <summary>Deletes all entries, because a snapshot replaces them.</summary>
    /// <param name="snapshotIndex">The last entry in that snapshot.</param>
    public void Clear(long snapshotIndex)
    {
        lock (_disk)
        {
            Write();
            lock (_gate)
            {
                Owner = new JournalOwner(Owner) { SnapshotIndex = snapshotIndex };
            }

            // Entries that are left if this is interrupted are in the snapshot.
            using RunningWrite running = new(this);
            _files.Begin(Head());
            _files.DeleteOlder();
        }
    }

    public void Dispose()
    {
        lock (_disk)
        {
            try
            {
                Write(withCommitted: true);
            }
            catch (LogFailedException)
            {
                // Everybody who waits has been told.
            }

            Fail(new ObjectDisposedException(nameof(Journal)));
            _committedTimer.Dispose();
            _files.Dispose();
        }

        _wake.Set();
    }

    private long AddOwner(JournalOwner owner) => AddOther(new(RecordKind.Owner, 0, 0, owner.ToByteArray(), 0));

    private long AddOther(JournalRecord record)
    {
        lock (_gate)
        {
            Note(record);
            return _added += _filling.Add(record.Kind, record.Index, record.Term, record.Content.Span);
        }
    }

    /// <summary>Remembers a record that is not a log entry.</summary>
    private void Note(JournalRecord record)
    {
        if (record.Kind == RecordKind.Vote)
        {
            Vote = (record.Term, record.Content.ToArray());
        }
        else if (record.Kind == RecordKind.Owner)
        {
            Owner = JournalOwner.Parser.ParseFrom(record.Content.Span);
        }
        else if (record.Kind == RecordKind.Committed)
        {
            _committed = BitConverter.ToInt64(record.Content.Span);
        }
    }

    private void WriteWhenWoken()
    {
        while (Failure is null)
        {
            _wake.WaitOne();
            try
            {
                lock (_disk)
                {
                    Write(withCommitted: _isCommittedDue);
                }

                Wrote?.Invoke();
            }
            catch (LogFailedException)
            {
                // Everybody who waits has been told.
            }
        }
    }

    /// <summary>Writes and syncs the waiting block. The caller holds the lock of the files.</summary>
    /// <param name="withCommitted">Whether to write <see cref="Committed"/>, too, if anything has changed.</param>
    private void Write(bool withCommitted = false)
    {
        if (Failure is not null)
        {
            throw new LogFailedException(Failure);
        }

        long place;
        lock (_gate)
        {
            (_filling, _writing) = (_writing, _filling);
            place = _added;
        }

        try
        {
            if (!_writing.IsEmpty)
            {
                if (_files.Last.Size > _bytesPerFile)
                {
                    using RunningWrite running = new(this);
                    _files.Begin(Head());
                }

                Write(_writing);
                _writing.Clear();
                _isCommittedWritten = false;
                ConfirmLastBlock();
            }

            lock (_gate)
            {
                Volatile.Write(ref _synced, place);
                _waiting.Release(place);
            }

            if (withCommitted && !_isCommittedWritten)
            {
                _isCommittedWritten = true;
                Write(CommittedBlock());
                _isCommittedDue = false;
                _committedTimer.Change(PauseBeforeCommitted, Timeout.InfiniteTimeSpan);
                ConfirmLastBlock();
            }
        }
        catch (Exception error)
        {
            // Nobody knows how much of it is on disk, so the journal must be opened again.
            Fail(error);
            throw new LogFailedException(error);
        }
    }

    /// <summary>Writes a small block after the last one, even if the next is waiting: that may never be written. If the power
    /// does not fail, it is there when the journal is opened again. On a slow disk, every entry would wait for it.</summary>
    private void ConfirmLastBlock()
    {
        if (_writeTicks < NodeCondition.SlowWrite.Ticks)
        {
            using RunningWrite running = new(this);
            _files.Last.WriteAfterEnd(CommittedBlock());
        }
    }

    /// <summary>Returns the first block of a new file, with the current owner and vote.</summary>
    private JournalBlock Head()
    {
        var head = new JournalBlock();
        lock (_gate)
        {
            head.Add(RecordKind.Owner, 0, 0, Owner.ToByteArray());
            head.Add(RecordKind.Vote, 0, Vote.Term, Vote.Vote.Span);
        }

        return head;
    }

    /// <summary>Returns a block that only says how far the log is committed.</summary>
    private JournalBlock CommittedBlock()
    {
        _committedBlock.Clear();
        _committedBlock.Add(RecordKind.Committed, 0, 0, BitConverter.GetBytes(Committed));
        return _committedBlock;
    }

    private void Write(JournalBlock block)
    {
        using RunningWrite running = new(this);
        _files.Last.Write(block);
        TimeSpan time = _time.GetElapsedTime(_writeBegan);
        _writes = Math.Min(_writes + 1, WritesAveraged);

        // A single write that hung must not lengthen the election timeouts for minutes. A disk that stays slow doubles the mean.
        long ticks = _writes == 1 ? time.Ticks
            : Math.Min(time.Ticks, WritesAveraged * Math.Max(_writeTicks, NodeCondition.SlowWrite.Ticks / 2));
        Volatile.Write(ref _writeTicks, _writeTicks + ((ticks - _writeTicks) / _writes));
        LogMeters.WriteMs.Record(time.TotalMilliseconds);
        LogMeters.Sync.Record(time.TotalSeconds);
        LogMeters.Written.Add(block.Entries.Count);
    }

    private void Fail(Exception error)
    {
        lock (_gate)
        {
            Failure ??= error;
            _waiting.Fail(new LogFailedException(error));
        }
    }

    /// <summary>Counts in <see cref="WriteTime"/> until it is disposed of. The caller holds the lock of the files.</summary>
    private readonly ref struct RunningWrite
    {
        private readonly Journal _journal;

        public RunningWrite(Journal journal)
        {
            _journal = journal;
            Volatile.Write(ref journal._writeBegan, journal._time.GetTimestamp());
        }

        public void Dispose() => Volatile.Write(ref _journal._writeBegan, NotWriting);
    }
}

/// <summary>The log could not be written, or an entry could not be applied. The node must start over.</summary>
internal sealed class LogFailedException(Exception cause) : IOException(cause.Message, cause);
