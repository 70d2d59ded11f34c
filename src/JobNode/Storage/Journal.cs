using DotNext.IO.Log;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Storage;

/// <summary>
/// The write-ahead log: an append-only sequence of log entries and votes, split into segment files. Pending records are
/// group-committed as one block with a single sync. An entry supersedes all earlier ones with the same or a higher index.
/// </summary>
/// <remarks>
/// <para>Lock order: <see cref="_diskLock"/>, then <see cref="_lock"/>.</para>
/// <para>A follower must be able to replace its last entries, but rewriting a file is not atomic. With appends alone, truncation
/// needs no record, and only the last block can be torn. The journal also records the commit index, so a restarted voter knows
/// its jobs before there is a leader.</para>
/// </remarks>
internal sealed class Journal : IDisposable
{
    /// <summary>The approximate window of the moving average in <see cref="WriteLatency"/>.</summary>
    private const int WritesAveraged = 8;

    /// <summary>The minimum interval between synced writes of the commit index.</summary>
    private static readonly TimeSpan CommitIndexInterval = TimeSpan.FromSeconds(1);

    private const long NotWriting = long.MinValue;

    private readonly long _segmentBytes;
    private readonly TimeProvider _time;

    /// <summary>Guards the segments. It is held for the duration of a write, which may take seconds.</summary>
    private readonly Lock _diskLock = new();
    private readonly JournalSegments _segments;
    private JournalBlock _writing = new();
    private readonly ITimer _commitIndexTimer;
    private volatile bool _isRollDue;
    private volatile bool _isCommitIndexDue;
    private volatile bool _isCommitIndexWritten;
    private readonly JournalBlock _commitIndexBlock = new();

    /// <summary>Guards the pending block, the offsets and the waiters.</summary>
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

    /// <summary>Opens and replays a journal. Creates a missing one if <paramref name="mayBeNew"/> is set.</summary>
    /// <exception cref="IntegrityException">The journal is corrupt or missing.</exception>
    public Journal(
        string directory,
        Action<JournalEntry> onEntry,
        long segmentBytes = 64 << 20,
        bool mayBeNew = true,
        TimeProvider? time = null)
    {
        _segmentBytes = segmentBytes;
        _time = time ?? TimeProvider.System;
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

        // A sync may take seconds. On one of the few pool threads, it would delay heartbeats.
        new Thread(WriteLoop) { IsBackground = true, Name = "journal" }.Start();
    }

    /// <summary>The write latency above which a disk is considered slow.</summary>
    public static TimeSpan SlowWriteLatency { get; } = TimeSpan.FromMilliseconds(100);

    /// <summary>The journal calls this after each write. It must return quickly, because it delays the next write.</summary>
    public Action? OnWritten { get; set; }

    /// <summary>The current term and the vote cast in it.</summary>
    public (long Term, ReadOnlyMemory<byte> Vote) Vote { get; private set; }

    public JournalOrigin Origin { get; private set; } = new();

    /// <summary>
    /// Entries up to this index are never replaced. It is persisted lazily, so that a restarted node can restore its jobs before
    /// a leader is elected.
    /// </summary>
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

    /// <summary>Everything up to this offset is durable.</summary>
    public long SyncedOffset => Volatile.Read(ref _syncedOffset);

    /// <summary>
    /// The moving average of recent write times, or the age of the write in flight if that is greater, since it may never
    /// complete.
    /// </summary>
    public TimeSpan WriteLatency
    {
        get
        {
            long startedAt = Volatile.Read(ref _writeStartedAt);
            long inFlightTicks = startedAt == NotWriting ? 0 : _time.GetElapsedTime(startedAt).Ticks;
            return new TimeSpan(Math.Max(inFlightTicks, Volatile.Read(ref _writeTicks)));
        }
    }

    /// <summary>The error that has made the journal unwritable, or null.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Replays a journal's log entries without modifying it.</summary>
    /// <inheritdoc cref="Journal(string, Action{JournalEntry}, long, bool, TimeProvider)"/>
    public static void Read(string directory, Action<JournalEntry> onEntry, bool mayBeNew) =>
        new JournalSegments(directory, FileAccess.Read).Read(onEntry, _ => { }, mayBeNew);

    /// <inheritdoc cref="JournalSegments.FindLostFile"/>
    public string? FindLostFile()
    {
        lock (_diskLock)
        {
            return _segments.FindLostFile();
        }
    }

    /// <summary>Adds a log entry to the pending block and assigns its offset.</summary>
    public void Add(JournalEntry entry)
    {
        lock (_lock)
        {
            _endOffset += _filling.Add(entry);
            entry.Offset = _endOffset;
        }
    }

    /// <summary>Adds the term and its vote to the pending block.</summary>
    /// <returns>The offset to sync to.</returns>
    public long AddVote(long term, ReadOnlyMemory<byte> vote) => AddMetadata(new(RecordKind.Vote, 0, term, vote, 0));

    /// <summary>
    /// Records this node as the journal's owner. Syncs the rest of the directory first, because new entries will depend on it.
    /// </summary>
    /// <exception cref="IntegrityException">The journal belongs to another node.</exception>
    public async Task ClaimAsync(DataDirectory directory)
    {
        directory.Sync();
        if (Origin.Node.Length == 0)
        {
            await SyncAsync(AddOrigin(
                new JournalOrigin(Origin) { Node = directory.NodeId, ClusterId = directory.BootstrapIds.FirstOrDefault("") }));
        }
        else if (Origin.Node != directory.NodeId)
        {
            throw new IntegrityException($"{directory.Journal} belongs to another node, {Origin.Node}");
        }
    }

    /// <summary>
    /// Records the cluster ID unless one is set. Blocks until it is durable: a node that has saved a voter list is never sent the
    /// ID again, and without it would accept messages from any cluster.
    /// </summary>
    public void SetClusterId(string clusterId)
    {
        if (Origin.ClusterId.Length == 0 && clusterId.Length > 0)
        {
            Sync(AddOrigin(new JournalOrigin(Origin) { ClusterId = clusterId }));
        }
    }

    /// <summary>Starts writing the pending block without waiting for it.</summary>
    public void BeginSync() => _wake.Set();

    /// <summary>Makes everything up to an offset durable. Writes on the calling thread, which saves a context switch.</summary>
    /// <exception cref="LogFailedException">The write failed.</exception>
    public void Sync(long offset)
    {
        lock (_diskLock)
        {
            if (SyncedOffset < offset)
            {
                if (_isCommitIndexWritten)
                {
                    // The writer thread, which persists the commit index, sleeps until there is something new.
                    _wake.Set();
                }

                Write();
            }
        }

        OnWritten?.Invoke();
    }

    /// <summary>Waits until everything up to an offset is durable.</summary>
    /// <exception cref="LogFailedException">The write failed.</exception>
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

    public void RollAtNextWrite() => _isRollDue = true;

    /// <summary>Deletes old segments, without holding up writes. It must not overlap with <see cref="Clear"/>.</summary>
    /// <inheritdoc cref="JournalSegments.RemoveBefore" path="/param"/>
    /// <returns>The first remaining index.</returns>
    public long DeleteBefore(long index, bool keepsPrevious = true)
    {
        List<JournalSegment> removed;
        long firstIndex;
        lock (_diskLock)
        {
            (removed, firstIndex) = _segments.RemoveBefore(index, keepsPrevious);
        }

        // If one cannot be deleted, the others must not stay open.
        removed.ForEach(segment => segment.Dispose());
        removed.ForEach(segment => segment.Delete());
        return firstIndex;
    }

    /// <summary>Deletes all entries, because a snapshot supersedes them.</summary>
    /// <param name="snapshotIndex">The last index that the snapshot covers.</param>
    public void Clear(long snapshotIndex)
    {
        lock (_diskLock)
        {
            Write();
            lock (_lock)
            {
                Origin = new JournalOrigin(Origin) { SnapshotIndex = snapshotIndex };
            }

            // If this is interrupted, the snapshot covers any entries left behind.
            using WriteScope scope = new(this);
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
                // The waiters have already been failed.
            }

            Fail(new ObjectDisposedException(nameof(Journal)));
            _commitIndexTimer.Dispose();
            _segments.Dispose();
        }

        _wake.Set();
    }

    private long AddOrigin(JournalOrigin origin) => AddMetadata(new(RecordKind.Origin, 0, 0, origin.ToByteArray(), 0));

    private long AddMetadata(JournalRecord record)
    {
        lock (_lock)
        {
            ApplyMetadata(record);
            _endOffset += _filling.Add(record.Kind, record.Index, record.Term, record.Content.Span);
            return _endOffset;
        }
    }

    /// <summary>Updates the in-memory state from a record other than a log entry.</summary>
    private void ApplyMetadata(JournalRecord record)
    {
        if (record.Kind == RecordKind.Vote)
        {
            Vote = (record.Term, record.Content.ToArray());
        }
        else if (record.Kind == RecordKind.Origin)
        {
            Origin = JournalOrigin.Parser.ParseFrom(record.Content.Span);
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
                // The waiters have already been failed.
            }
        }
    }

    /// <summary>Writes and syncs the pending block. The caller holds <see cref="_diskLock"/>.</summary>
    /// <param name="withCommitIndex">Whether to also write <see cref="CommitIndex"/> if anything has changed.</param>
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
                if (_isRollDue || _segments.Last.Size > _segmentBytes)
                {
                    _isRollDue = false;
                    using WriteScope scope = new(this);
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
            // It is unknown how much reached the disk, so the journal must be reopened.
            Fail(error);
            throw new LogFailedException(error);
        }
    }

    /// <summary>
    /// Writes an unsynced trailer after the last block, so that corruption of that block is not mistaken for a torn write. It
    /// does so even if another block is pending, which may never be written. The trailer survives anything but a power failure.
    /// A slow disk gets none, because it would delay every entry.
    /// </summary>
    private void ConfirmLastBlock()
    {
        if (_writeTicks < SlowWriteLatency.Ticks)
        {
            using WriteScope scope = new(this);
            _segments.Last.WriteTrailer(CommitIndexBlock());
        }
    }

    /// <summary>Returns the first block of a new segment, with the current owner and vote.</summary>
    private JournalBlock HeaderBlock()
    {
        var header = new JournalBlock();
        lock (_lock)
        {
            header.Add(RecordKind.Origin, 0, 0, Origin.ToByteArray());
            header.Add(RecordKind.Vote, 0, Vote.Term, Vote.Vote.Span);
        }

        return header;
    }

    /// <summary>Returns a block that holds only the commit index.</summary>
    private JournalBlock CommitIndexBlock()
    {
        _commitIndexBlock.Clear();
        _commitIndexBlock.Add(RecordKind.CommitIndex, 0, 0, BitConverter.GetBytes(CommitIndex));
        return _commitIndexBlock;
    }

    private void Write(JournalBlock block)
    {
        using WriteScope scope = new(this);
        _segments.Last.Write(block);
        TimeSpan time = _time.GetElapsedTime(_writeStartedAt);
        _writes = Math.Min(_writes + 1, WritesAveraged);

        // Clamp the sample, so that one hung write cannot inflate the election timeouts for minutes. On a disk that stays slow,
        // the average still nearly doubles with each write.
        long ticks = time.Ticks;
        if (_writes > 1)
        {
            ticks = Math.Min(ticks, WritesAveraged * Math.Max(_writeTicks, SlowWriteLatency.Ticks / 2));
        }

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

    /// <summary>
    /// Marks a write as in flight for <see cref="WriteLatency"/> until disposed. The caller holds <see cref="_diskLock"/>.
    /// </summary>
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

/// <summary>The log could not be written, or an entry could not be applied. The node must restart.</summary>
internal sealed class LogFailedException(Exception cause) : IOException(cause.Message, cause);
