using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>
/// Decides when to write a snapshot. Ordinarily, that is when the log has outgrown the last one. On a tight disk, it is as soon
/// as the journal is worth compacting, and none of it is kept for lagging voters.
/// </summary>
/// <remarks>The applier calls it, except while a snapshot is being written. Then the writer reports the outcome.</remarks>
/// <param name="log">The log.</param>
/// <param name="entriesPerSnapshot">A snapshot is due after this many entries, regardless of their size.</param>
/// <param name="time">Times the retries.</param>
internal sealed class SnapshotSchedule(RaftLog log, int entriesPerSnapshot, TimeProvider time)
{
    /// <summary>A snapshot is due after max(this, size of the last snapshot) bytes of entries.</summary>
    private const long MinLogBytes = 64 << 20;

    /// <summary>Even a tight disk gets no snapshot that would free less than this.</summary>
    private const long MinFreedBytes = 1 << 20;

    private static readonly TimeSpan FirstRetryDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxRetryDelay = TimeSpan.FromSeconds(30);

    private volatile DiskSpace? _disk;
    private volatile string? _failure;
    private long _bytesSince;
    private int _entriesSince;

    /// <summary>The size of the queue in the last snapshot.</summary>
    private long _queueBytes;

    /// <summary>The first index of the segment that was begun for the next snapshot; 0 if there is none.</summary>
    private long _segmentStart;
    private long _failedAt;
    private TimeSpan _retryDelay;

    /// <summary>The last measurement of the disk, or null before the first.</summary>
    public DiskSpace? Disk
    {
        get => _disk;
        set => _disk = value;
    }

    /// <summary>Why snapshots have been failing; null if the last one was written.</summary>
    public string? Failure => _failure;

    /// <summary>Whether the last snapshot was begun on a tight disk, and so replaces all older segments of the journal.</summary>
    public bool FreesAllSegments { get; private set; }

    public void OnApplied(JournalEntry entry)
    {
        _bytesSince += entry.Length;
        _entriesSince++;
    }

    /// <summary>Returns whether to write a snapshot now. The caller must then report the outcome.</summary>
    /// <param name="last">The newest snapshot, or null.</param>
    /// <param name="index">The last applied index.</param>
    /// <param name="queueBytes">The size of the queue.</param>
    public bool TryBegin(SnapshotFile? last, long index, long queueBytes)
    {
        bool isTight = Disk?.IsTightFor(queueBytes) == true;
        if (!IsDue(last, queueBytes, isTight))
        {
            return false;
        }

        // Only whole segments can be deleted, so the snapshot must reach into a new one.
        if (isTight && _segmentStart == 0)
        {
            _segmentStart = log.BeginSegment();
        }

        if (index < _segmentStart)
        {
            return false;
        }

        FreesAllSegments = _segmentStart > 0;
        _segmentStart = 0;
        _bytesSince = 0;
        _entriesSince = 0;
        return true;
    }

    /// <summary>Reports a snapshot that was written, loaded or received.</summary>
    public void OnSaved(long queueBytes)
    {
        _queueBytes = queueBytes;
        _failure = null;
    }

    public void OnFailed(Exception error)
    {
        _failedAt = time.GetTimestamp();
        _retryDelay = _failure is null ? FirstRetryDelay : new TimeSpan(Math.Min(2 * _retryDelay.Ticks, MaxRetryDelay.Ticks));
        _failure ??= error.Message;
    }

    private bool IsDue(SnapshotFile? last, long queueBytes, bool isTight)
    {
        if (_failure is not null)
        {
            return time.GetElapsedTime(_failedAt) >= _retryDelay;
        }

        if (_entriesSince >= entriesPerSnapshot || last is { IsCorrupt: true })
        {
            return true;
        }

        long lastBytes = last?.File.Length ?? 0;
        bool hasLogGrown = _bytesSince >= Math.Max(MinLogBytes, lastBytes);
        bool hasStateShrunk = queueBytes < _queueBytes / 2 && lastBytes >= (isTight ? MinFreedBytes : MinLogBytes);
        if (hasLogGrown || hasStateShrunk)
        {
            return true;
        }

        if (!isTight || Disk is not { } disk)
        {
            return false;
        }

        // The measurement may be from before the last compaction.
        long journalBytes = FreesAllSegments ? _bytesSince : disk.JournalBytes;
        return journalBytes >= Math.Max(MinFreedBytes, Math.Min(queueBytes, disk.MinFreeBytes) / 4);
    }
}
