using JobNode.Platform;

namespace JobNode.Storage;

/// <summary>A measurement of the disk that holds the data directory.</summary>
/// <param name="FreeBytes">Its free space.</param>
/// <param name="MinFreeBytes"><c>--min-free-disk</c>.</param>
/// <param name="JournalBytes">The size of the journal.</param>
/// <param name="SnapshotBytes">The size of the snapshots, including those that are being written, and spooled backups.</param>
/// <param name="TotalBytes">Its size; 0 if the file system does not tell.</param>
internal sealed record DiskSpace(long FreeBytes, long MinFreeBytes, long JournalBytes, long SnapshotBytes, long TotalBytes = 0)
{
    /// <summary>This is more than a page of a snapshot and an entry of the journal.</summary>
    private const long MinJournalReserve = 2 << 20;

    public bool IsBelowMinimum => FreeBytes < MinFreeBytes;

    /// <summary>Whether a snapshot could even begin (<see cref="GuardJournal"/>).</summary>
    public bool HasJournalReserve => FreeBytes > MinJournalReserve;

    /// <summary>
    /// The largest queue that this disk can keep. The last snapshot stays until the next is complete, so it must hold two. The
    /// node's own writes leave this figure unchanged, so an old measurement is as good as a new one.
    /// </summary>
    public long Room => RoomIn(FreeBytes + JournalBytes + SnapshotBytes);

    /// <summary>The <see cref="Room"/> that it would have without the files of other programs.</summary>
    public long Capacity => Math.Max(Room, RoomIn(TotalBytes));

    /// <summary>This can block on a hung network file system, so it must not run on the thread pool.</summary>
    public static DiskSpace Measure(string dataDirectory, long minFreeBytes) => new(
        FileSystem.Current.GetFreeBytes(dataDirectory),
        minFreeBytes,
        SizeOf(Path.Combine(dataDirectory, DataDirectory.JournalName)),
        SizeOf(Path.Combine(dataDirectory, DataDirectory.SnapshotsName)),
        FileSystem.Current.GetTotalBytes(dataDirectory));

    /// <summary>How much more space must be free for a queue of this size. It is zero or negative if the queue fits.</summary>
    public long ShortageFor(long queueBytes) =>
        MinFreeBytes - FreeBytes + Math.Max(0, (2 * queueBytes) - JournalBytes - SnapshotBytes);

    /// <summary>
    /// How many bytes of the backups on this disk should go, so that it has room for twice the queue. If that would not fit even
    /// without them, they go only where they alone would make the node refuse jobs.
    /// </summary>
    /// <param name="queueBytes">The size of the queue.</param>
    /// <param name="backupBytes">The size of all backups.</param>
    /// <param name="nextBackupBytes">What the next one takes before any is deleted.</param>
    public long FindExcess(long queueBytes, long backupBytes, long nextBackupBytes)
    {
        if (ShortageFor(2 * queueBytes) <= backupBytes)
        {
            return Math.Max(0, ShortageFor(2 * queueBytes));
        }

        return ShortageFor(queueBytes) <= backupBytes ? Math.Max(0, ShortageFor(queueBytes) + nextBackupBytes) : 0;
    }

    /// <summary>Whether the next snapshot of a queue could reach into <c>--min-free-disk</c>.</summary>
    public bool IsTightFor(long queueBytes) => FreeBytes - MinFreeBytes < queueBytes;

    /// <summary>
    /// Returns a check for a long write to call as it goes. It throws before the write takes the space that the journal needs:
    /// without that, the node could not even deliver results.
    /// </summary>
    public Action GuardJournal(string directory)
    {
        long reserve = Math.Max(MinJournalReserve, Math.Min(FreeBytes, MinFreeBytes) / 4);
        return () =>
        {
            if (FileSystem.Current.GetFreeBytes(directory) < reserve)
            {
                throw new IOException($"The disk of {directory} is too full for it.");
            }
        };
    }

    private long RoomIn(long bytes) => Math.Max(0, bytes - MinFreeBytes) / 2;

    /// <summary>A file that has been deleted since it was listed does not count.</summary>
    private static long SizeOf(string directory) => Directory.Exists(directory)
        ? new DirectoryInfo(directory).EnumerateFiles().Sum(file => file.Exists ? file.Length : 0)
        : 0;
}
