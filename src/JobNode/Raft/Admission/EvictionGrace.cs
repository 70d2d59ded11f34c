using JobNode.Jobs.Sharing;

namespace JobNode.Raft.Admission;

/// <summary>
/// Keeps the history when the room shrinks, which may be a burst of connections or a mistake in one voter's flags. The queue
/// keeps its size for <see cref="Period"/>, and after that until a new job needs the room.
/// </summary>
/// <remarks>It is called under the state lock.</remarks>
internal sealed class EvictionGrace(TimeProvider time)
{
    /// <summary>It has an end, because jobs must not be refused for as long as the retention lasts.</summary>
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
    /// <param name="footprint">The size of the queue.</param>
    /// <param name="needsRoom">Whether a new job does not fit.</param>
    public long Update(QueueRoom room, Footprint footprint, bool needsRoom)
    {
        // A consumer that polls an idle queue must not pass for growth.
        long bytes = footprint.Bytes - footprint.ConsumerBytes;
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

        bool isGrowing = needsRoom || bytes > _keptBytes;
        if (_keptBytes <= room.SoftLimit || (isGrowing && HasEnded(room, footprint.Bytes)))
        {
            _keptBytes = 0;
            _limit = Math.Max(_limit, room.SoftLimit);
        }

        return _keptBytes == 0 ? 0 : _keptBytes + footprint.ConsumerBytes;
    }

    /// <summary>Whether pulled jobs stay even though a new job is refused.</summary>
    public bool SparesResults(QueueRoom room, long bytes) =>
        Math.Min(bytes, _keptBytes) > room.HardLimit && !HasEnded(room, bytes);

    private bool HasEnded(QueueRoom room, long bytes)
    {
        // No queue grows far beyond its disks. They have shrunk, or --min-free-disk was raised, which only refuses jobs.
        bool hasLostDisk = bytes - (bytes / 20) > room.DiskCapacity;
        return !hasLostDisk && time.GetElapsedTime(_fellAt) >= Period;
    }
}
