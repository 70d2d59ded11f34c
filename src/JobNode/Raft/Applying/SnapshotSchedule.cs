using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Raft.Applying;

/// <summary>
/// Decides when to write a snapshot. Ordinarily, that is when the log has outgrown the last one. A disk is tight if the next
/// snapshot could take it below <c>--min-free-disk</c>. There, a snapshot is written as soon as the journal is worth compacting,
/// and no older segment is kept for lagging voters.
/// </summary>
/// <remarks>The applier calls it, except while a snapshot is being written. Then the writer reports the outcome.</remarks>
/// <param name="log">The log.</param>
/// <param name="entriesPerSnapshot">A snapshot is due after this many entries, regardless of their size.</param>
/// <param name="time">Times the retries.</param>
internal sealed class SnapshotSchedule(RaftLog log, int entriesPerSnapshot, TimeProvider time) : IFaultSource
{
    /// <summary>A snapshot is due after max(this, size of the last snapshot) bytes of entries.</summary>
    private const long MinLogBytes = 64 << 20;

    /// <summary>Even a tight disk gets no snapshot that would free less than this.</summary>
    private const long MinFreedBytes = 1 << 20;

    /// <summary>
    /// How many snapshots in a row may be abandoned, because the state changed faster than it was written, before that counts as
    /// a failure. A burst of changes can outrun even a healthy disk, so these retries span over eight minutes. After that, only
    /// refusing jobs keeps the journal bounded.
    /// </summary>
    private const int MaxAbandoned = 20;

    private static readonly TimeSpan FirstRetryDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxRetryDelay = TimeSpan.FromSeconds(30);

    private volatile DiskSpace? _disk;
    private volatile SnapshotFailure? _failure;

    /// <summary>The entries that have been applied: until now, until the current snapshot began, and until the last one did.
    /// </summary>
    private (long Count, long Bytes) _applied;
    private (long Count, long Bytes) _begun;
    private (long Count, long Bytes) _saved;

    /// <summary>The size of the queue in the last snapshot.</summary>
    private long _queueBytes;

    /// <summary>The first index of the segment that was begun for the next snapshot; 0 if there is none.</summary>
    private long _segmentStart;
    private long _bytesBeforeSegment;

    /// <summary>Whether the current snapshot is written only to free space on a tight disk.</summary>
    private bool _isOptional;
    private long _failedAt;
    private int _abandoned;

    /// <summary>Zero unless the last snapshot failed.</summary>
    private TimeSpan _retryDelay;

    /// <summary>The last measurement of the disk, or null before the first.</summary>
    public DiskSpace? Disk
    {
        get => _disk;
        set => _disk = value;
    }

    /// <summary>
    /// Null unless a snapshot that is due keeps failing. One that was only meant to free space does not count, or a single nearly
    /// full disk would make the whole cluster refuse jobs.
    /// </summary>
    public SnapshotFailure? Failure => _failure;

    /// <summary>Whether the last snapshot was begun on a tight disk, and so replaces all older segments of the journal.</summary>
    public bool FreesAllSegments { get; private set; }

    public void DeclareFaults(NodeConditions conditions) => conditions.Measure(
        ConditionKind.SnapshotFailed,
        () => Failure is { } failure
            ? $"A snapshot could not be written, so new jobs are refused until a retry succeeds: {failure.Message}"
            : null);

    private long BytesSinceSaved => _applied.Bytes - _saved.Bytes;

    public void OnApplied(JournalEntry entry) => _applied = (_applied.Count + 1, _applied.Bytes + entry.Length);

    /// <summary>Returns whether to write a snapshot now. The caller must then report the outcome.</summary>
    /// <param name="last">The newest snapshot, or null.</param>
    /// <param name="index">The last applied index.</param>
    /// <param name="queueBytes">The size of the queue.</param>
    public bool TryBegin(SnapshotFile? last, long index, long queueBytes)
    {
        if (_retryDelay > TimeSpan.Zero && time.GetElapsedTime(_failedAt) < _retryDelay)
        {
            return false;
        }

        // A disk that is completely full could not even begin a segment, and its journal would fail.
        bool isTight = Disk is { HasJournalReserve: true } disk && disk.IsTightFor(queueBytes);
        _isOptional = !IsDue(last, queueBytes);
        if (_isOptional && !(isTight && FreesSpace(last, queueBytes)))
        {
            return false;
        }

        // Only whole segments can be deleted, so the snapshot must reach into a new one.
        if (isTight && _segmentStart == 0)
        {
            _segmentStart = log.BeginSegment();
            _bytesBeforeSegment = _applied.Bytes;
        }

        if (index < _segmentStart)
        {
            return false;
        }

        FreesAllSegments = _segmentStart > 0;
        _begun = _applied;
        return true;
    }

    /// <summary>Reports a snapshot that was written, loaded or received.</summary>
    public void OnSaved(long queueBytes)
    {
        _saved = _begun;
        _segmentStart = 0;
        _queueBytes = queueBytes;
        _retryDelay = TimeSpan.Zero;
        _abandoned = 0;
        _failure = null;
    }

    public void OnFailed(Exception error)
    {
        // Let the retry begin another journal segment only if the log has grown enough since the last one began. Each segment
        // takes disk space, so the retries of an idle node share one.
        if (_applied.Bytes - _bytesBeforeSegment >= MinFreedBytes)
        {
            _segmentStart = 0;
        }

        FreesAllSegments = false;
        _failedAt = time.GetTimestamp();
        _retryDelay = new TimeSpan(Math.Clamp(2 * _retryDelay.Ticks, FirstRetryDelay.Ticks, MaxRetryDelay.Ticks));
        if (_isOptional)
        {
            return;
        }

        if (error is SnapshotAbandonedException && _abandoned < MaxAbandoned)
        {
            _abandoned++;
        }
        else
        {
            _failure ??= new SnapshotFailure(error.Message, _failedAt);
        }
    }

    private bool IsDue(SnapshotFile? last, long queueBytes)
    {
        if (_failure is not null || _applied.Count - _saved.Count >= entriesPerSnapshot || last is { IsCorrupt: true })
        {
            return true;
        }

        return BytesSinceSaved >= Math.Max(MinLogBytes, last?.File.Length ?? 0) || HasShrunk(last, queueBytes, MinLogBytes);
    }

    private bool FreesSpace(SnapshotFile? last, long queueBytes)
    {
        // Estimate how much of the journal a snapshot would free. If the last one replaced all segments, count the bytes applied
        // since then, because the disk measurement may predate that compaction.
        long journalBytes = FreesAllSegments ? BytesSinceSaved : Disk!.JournalBytes;
        long worthwhile = Math.Max(MinFreedBytes, Math.Min(queueBytes, Disk!.MinFreeBytes) / 4);
        return journalBytes >= worthwhile || HasShrunk(last, queueBytes, MinFreedBytes);
    }

    private bool HasShrunk(SnapshotFile? last, long queueBytes, long minFileBytes) =>
        queueBytes < _queueBytes / 2 && last?.File.Length >= minFileBytes;
}

/// <param name="Message">The first error.</param>
/// <param name="Since">Its timestamp.</param>
internal sealed record SnapshotFailure(string Message, long Since);
