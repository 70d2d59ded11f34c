using DotNext.IO.Log;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Storage;

/// <summary>
/// An append-only record of log entries and votes, in files of limited size. Everything that is waiting is written as one block,
/// with a single sync. An entry replaces all earlier ones with the same or a higher index.
/// </summary>
/// <remarks>Lock order: <see cref="_diskLock"/>, then <see cref="_lock"/>.</remarks>
internal sealed class Journal : IDisposable
{
    /// <summary>The number of writes in <see cref="WriteLatency"/>, roughly.</summary>
    private const int WritesAveraged = 8;

    /// <summary>How long after a write the index up to which the log is committed is written.</summary>
    private static readonly TimeSpan CommitIndexInterval = TimeSpan.FromSeconds(1);

    private const long NotWriting = long.MinValue;

    private readonly long _segmentBytes;
    private readonly TimeProvider _time;

    /// <summary>Guards the files. Held during a write, which may take seconds.</summary>
    private readonly Lock _diskLock = new();
    private readonly JournalSegments _segments;
    private JournalBlock _writing = new();
    private readonly ITimer _commitIndexTimer;
    private volatile bool _isCommitIndexDue;
    private volatile bool _isCommitIndexWritten;
    private readonly JournalBlock _commitIndexBlock = new();

    /// <summary>Guards what is waiting to be written, and who is waiting for that.</summary>
    private readonly Lock _lock = new();
    private readonly LogWaiters _waiters = new();
    private JournalBlock _filling = new();
    private long _endOffset;
    private long _syncedOffset;
    private long _commitIndex;

    private readonly AutoResetEvent _wake = new(false);
    private long _writeTicks;
    private long _writeStartedAt = NotWriting;
    private int _writes;

    /// <summary>Opens a journal, or creates it if it may be new.</summary>
    /// <exception cref="IntegrityException">It is damaged or missing.</exception>
    public Journal(
        string directory,
        Action<JournalEntry> onEntry,
        long segmentBytes = 64 << 20,
        bool mayBeNew = true,
        TimeProvider? time = null)
    {
        (_segmentBytes, _time) = (segmentBytes, time ?? TimeProvider.System);
        if (mayBeNew)
        {
            Directory.CreateDirectory(directory);
        }

        _segments = new JournalSegments(directory, FileAccess.ReadWrite);
        try
        {
            _segments.Read(onEntry, ApplyMetadata, mayBeNew);
            _segments.PrepareForAppend(HeaderBlock());
        }
        catch
        {
            _segments.Dispose();
            throw;
        }

        _commitIndexTimer = _time.CreateTimer(
            _ =>
            {
                _isCommitIndexDue = true;
                _wake.Set();
            },
            state: null,
            CommitIndexInterval,
            Timeout.InfiniteTimeSpan);

        // Syncs may take seconds. On a thread of the pool, which has few, they would delay heartbeats.
        new Thread(WriteLoop) { IsBackground = true, Name = "journal" }.Start();
    }

    /// <summary>A disk with a higher write latency counts as slow.</summary>
    public static TimeSpan SlowWriteLatency { get; } = TimeSpan.FromMilliseconds(100);

    /// <summary>Called after each write. It must be quick, because it delays the next one.</summary>
    public Action? OnWritten { get; set; }

    /// <summary>The last term, and the vote in it.</summary>
    public (long Term, ReadOnlyMemory<byte> Vote) Vote { get; private set; }

    public JournalOwner Owner { get; private set; } = new();

    /// <summary>The entries up to this index will never be replaced. It is written down soon, so that after a restart, this node
    /// knows its jobs before there is a leader.</summary>
    public long CommitIndex
    {
        get => Volatile.Read(ref _commitIndex);
        set
        {
            Volatile.Write(ref _commitIndex, value);
            if (_isCommitIndexWritten)
            {
                _isCommitIndexWritten = false;
                _wake.Set();
            }
        }
    }

    /// <summary>Everything up to this place is on disk.</summary>
    public long SyncedOffset => Volatile.Read(ref _syncedOffset);

    /// <summary>How long a write takes, on average over the last ones, or how long the running one has taken if that is
    /// longer: it may never end.</summary>
    public TimeSpan WriteLatency => new(Math.Max(
        Volatile.Read(ref _writeStartedAt) is not NotWriting and var startedAt ? _time.GetElapsedTime(startedAt).Ticks : 0,
        Volatile.Read(ref _writeTicks)));

    /// <summary>Why nothing can be written any more, or null.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Reads the log entries of a journal without changing it.</summary>
    /// <inheritdoc cref="Journal(string, Action{JournalEntry}, long, bool, TimeProvider)"/>
    public static void Read(string directory, Action<JournalEntry> onEntry, bool mayBeNew) =>
        new JournalSegments(directory, FileAccess.Read).Read(onEntry, _ => { }, mayBeNew);

    /// <summary>Adds a log entry to the next block, and sets its place.</summary>
    public void Add(JournalEntry entry)
    {
        lock (_lock)
        {
            _endOffset += _filling.Add(entry);
            entry.Offset = _endOffset;
        }
    }

    /// <summary>Adds the term and the vote in it.</summary>
    /// <returns>The place of this record.</returns>
    public long AddVote(long term, ReadOnlyMemory<byte> vote) => AddMetadata(new(RecordKind.Vote, 0, term, vote, 0));

    /// <summary>Notes whose journal it is, once the rest of the directory is on disk: new entries will depend on it.</summary>
    /// <exception cref="IntegrityException">It belongs to another node.</exception>
    public async Task ClaimAsync(DataDirectory directory)
    {
        directory.Sync();
        if (Owner.Node.Length == 0)
        {
            await SyncAsync(AddOwner(
                new JournalOwner(Owner) { Node = directory.NodeId, ClusterId = directory.BootstrapIds.FirstOrDefault("") }));
        }
        else if (Owner.Node != directory.NodeId)
        {
            throw new IntegrityException($"{directory.Journal} belongs to another node, {Owner.Node}");
        }
    }

    /// <summary>Notes to which cluster the data belongs, if that is unknown. Waits for the disk: a node that has saved
    /// a list of voters is never told again, and would accept the messages of any cluster.</summary>
    public void SetClusterId(string clusterId)
    {
        if (Owner.ClusterId.Length == 0 && clusterId.Length > 0)
        {
            Sync(AddOwner(new JournalOwner(Owner) { ClusterId = clusterId }));
        }
    }

    /// <summary>Starts to write everything that was added, without waiting for it.</summary>
    public void BeginSync() => _wake.Set();

    /// <summary>Writes everything up to this place on the calling thread, which saves a change of threads.</summary>
    /// <exception cref="LogFailedException">It cannot be written.</exception>
    public void Sync(long offset)
    {
        lock (_diskLock)
        {
            if (SyncedOffset < offset)
            {
                if (_isCommitIndexWritten)
                {
                    // The thread that writes how far the log is committed sleeps until there is something new.
                    _wake.Set();
                }

                Write();
            }
        }

        OnWritten?.Invoke();
    }

    /// <summary>Waits until everything up to this place is on disk.</summary>
    /// <exception cref="LogFailedException">It cannot be written.</exception>
    public Task SyncAsync(long offset)
    {
        var synced = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            if (_syncedOffset >= offset)
            {
                return Task.CompletedTask;
            }

            if (Failure is not null)
            {
                return Task.FromException(new LogFailedException(Failure));
            }

            _waiters.Add(offset, synced);
        }

        _wake.Set();
        return synced.Task;
    }

    /// <summary>Deletes old files that have only entries before this index.</summary>
    /// <returns>The first index that is left.</returns>
    public long DeleteBefore(long index)
    {
        lock (_diskLock)
        {
            return _segments.DeleteBefore(index);
        }
    }

    /// <summary>Deletes all entries, because a snapshot replaces them.</summary>
    /// <param name="snapshotIndex">The last entry in that snapshot.</param>
    public void Clear(long snapshotIndex)
    {
        lock (_diskLock)
        {
            Write();
            lock (_lock)
            {
                Owner = new JournalOwner(Owner) { SnapshotIndex = snapshotIndex };
            }

            // Entries that are left if this is interrupted are in the snapshot.
            using WriteScope running = new(this);
            _segments.Roll(HeaderBlock());
            _segments.DeleteOlder();
        }
    }

    public void Dispose()
    {
        lock (_diskLock)
        {
            try
            {
                Write(withCommitIndex: true);
            }
            catch (LogFailedException)
            {
                // Everybody who waits has been told.
            }

            Fail(new ObjectDisposedException(nameof(Journal)));
            _commitIndexTimer.Dispose();
            _segments.Dispose();
        }

        _wake.Set();
    }

    private long AddOwner(JournalOwner owner) => AddMetadata(new(RecordKind.Owner, 0, 0, owner.ToByteArray(), 0));

    private long AddMetadata(JournalRecord record)
    {
        lock (_lock)
        {
            ApplyMetadata(record);
            return _endOffset += _filling.Add(record.Kind, record.Index, record.Term, record.Content.Span);
        }
    }

    /// <summary>Remembers a record that is not a log entry.</summary>
    private void ApplyMetadata(JournalRecord record)
    {
        if (record.Kind == RecordKind.Vote)
        {
            Vote = (record.Term, record.Content.ToArray());
        }
        else if (record.Kind == RecordKind.Owner)
        {
            Owner = JournalOwner.Parser.ParseFrom(record.Content.Span);
        }
        else if (record.Kind == RecordKind.CommitIndex)
        {
            _commitIndex = BitConverter.ToInt64(record.Content.Span);
        }
    }

    private void WriteLoop()
    {
        while (Failure is null)
        {
            _wake.WaitOne();
            try
            {
                lock (_diskLock)
                {
                    Write(withCommitIndex: _isCommitIndexDue);
                }

                OnWritten?.Invoke();
            }
            catch (LogFailedException)
            {
                // Everybody who waits has been told.
            }
        }
    }

    /// <summary>Writes and syncs the waiting block. The caller holds the lock of the files.</summary>
    /// <param name="withCommitIndex">Whether to write <see cref="CommitIndex"/>, too, if anything has changed.</param>
    private void Write(bool withCommitIndex = false)
    {
        if (Failure is not null)
        {
            throw new LogFailedException(Failure);
        }

        long offset;
        lock (_lock)
        {
            (_filling, _writing) = (_writing, _filling);
            offset = _endOffset;
        }

        try
        {
            if (!_writing.IsEmpty)
            {
                if (_segments.Last.Size > _segmentBytes)
                {
                    using WriteScope running = new(this);
                    _segments.Roll(HeaderBlock());
                }

                Write(_writing);
                _writing.Clear();
                _isCommitIndexWritten = false;
                ConfirmLastBlock();
            }

            lock (_lock)
            {
                Invariant.That(offset >= _syncedOffset, "the synced offset never decreases");
                Volatile.Write(ref _syncedOffset, offset);
                _waiters.Release(offset);
            }

            if (withCommitIndex && !_isCommitIndexWritten)
            {
                _isCommitIndexWritten = true;
                Write(CommitIndexBlock());
                _isCommitIndexDue = false;
                _commitIndexTimer.Change(CommitIndexInterval, Timeout.InfiniteTimeSpan);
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
        if (_writeTicks < SlowWriteLatency.Ticks)
        {
            using WriteScope running = new(this);
            _segments.Last.WriteTrailer(CommitIndexBlock());
        }
    }

    /// <summary>Returns the first block of a new file, with the current owner and vote.</summary>
    private JournalBlock HeaderBlock()
    {
        var head = new JournalBlock();
        lock (_lock)
        {
            head.Add(RecordKind.Owner, 0, 0, Owner.ToByteArray());
            head.Add(RecordKind.Vote, 0, Vote.Term, Vote.Vote.Span);
        }

        return head;
    }

    /// <summary>Returns a block that only says how far the log is committed.</summary>
    private JournalBlock CommitIndexBlock()
    {
        _commitIndexBlock.Clear();
        _commitIndexBlock.Add(RecordKind.CommitIndex, 0, 0, BitConverter.GetBytes(CommitIndex));
        return _commitIndexBlock;
    }

    private void Write(JournalBlock block)
    {
        using WriteScope running = new(this);
        _segments.Last.Write(block);
        TimeSpan time = _time.GetElapsedTime(_writeStartedAt);
        _writes = Math.Min(_writes + 1, WritesAveraged);

        // A single write that hung must not lengthen the election timeouts for minutes. A disk that stays slow doubles the mean.
        long ticks = _writes == 1 ? time.Ticks
            : Math.Min(time.Ticks, WritesAveraged * Math.Max(_writeTicks, SlowWriteLatency.Ticks / 2));
        Volatile.Write(ref _writeTicks, _writeTicks + ((ticks - _writeTicks) / _writes));
        LogMetrics.WriteMs.Record(time.TotalMilliseconds);
        LogMetrics.Sync.Record(time.TotalSeconds);
        LogMetrics.Written.Add(block.Entries.Count);
    }

    private void Fail(Exception error)
    {
        lock (_lock)
        {
            Failure ??= error;
            _waiters.Fail(new LogFailedException(error));
        }
    }

    /// <summary>Counts in <see cref="WriteLatency"/> until it is disposed of. The caller holds the lock of the files.</summary>
    private readonly ref struct WriteScope
    {
        private readonly Journal _journal;

        public WriteScope(Journal journal)
        {
            _journal = journal;
            Volatile.Write(ref journal._writeStartedAt, journal._time.GetTimestamp());
        }

        public void Dispose() => Volatile.Write(ref _journal._writeStartedAt, NotWriting);
    }
}

/// <summary>The log could not be written, or an entry could not be applied. The node must start over.</summary>
internal sealed class LogFailedException(Exception cause) : IOException(cause.Message, cause);
