namespace JobNode.Raft.Admission;

/// <summary>
/// Keeps the history when the room shrinks, which may be a burst of connections or a mistake in one voter's flags. The queue
/// keeps its size for <see cref="Period"/>, and after that until it grows or does not fit. It is called under the state lock.
/// </summary>
internal sealed class EvictionGrace(TimeProvider time)
{
    /// <summary>It has an end, because a voter must not stay above its memory limit.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromMinutes(10);

    /// <summary>The soft limit from which the next fall is measured.</summary>
    private long _limit = long.MaxValue;
    private long _fellAt;
    private long _keptBytes;
    private volatile bool _isNewLeader;

    /// <summary>A new leader does not know how large the room was before. This needs no lock.</summary>
    public void OnElected() => _isNewLeader = true;

    /// <summary>Returns the size that the queue may keep above its soft limit, or 0 if the usual limits apply.</summary>
    /// <param name="room">The current room.</param>
    /// <param name="bytes">The size of the queue.</param>
    /// <param name="needsRoom">Whether the queue, or a new job, does not fit.</param>
    public long Update(QueueRoom room, long bytes, bool needsRoom)
    {
        if (_isNewLeader)
        {
            _isNewLeader = false;
            _limit = long.MaxValue;
        }

        // A measured room jitters, which must not prolong the period.
        if (room.SoftLimit < _limit - (_limit / 100))
        {
            _keptBytes = Math.Min(bytes, Math.Max(_keptBytes, _limit));
            _limit = room.SoftLimit;
            _fellAt = time.GetTimestamp();
        }

        // No queue grows far beyond its disks. They have shrunk, or --min-free-disk was raised, which only refuses jobs.
        bool hasLostDisk = bytes - (bytes / 20) > room.DiskCapacity && bytes <= room.Memory;
        bool mustShrink = !hasLostDisk && (needsRoom || bytes > _keptBytes);
        if (_keptBytes <= room.SoftLimit || (mustShrink && time.GetElapsedTime(_fellAt) >= Period))
        {
            _keptBytes = 0;
            _limit = Math.Max(_limit, room.SoftLimit);
        }

        return _keptBytes;
    }
}
