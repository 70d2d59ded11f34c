using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;

namespace JobNode.Jobs;

/// <summary>
/// Identifies a queue in snapshots, checksums and cursors. The pending queues come first, then those that all clients share:
/// completed, pulled and cancelled jobs, the two queues of pulls, and leased results.
/// </summary>
internal static class QueueIndex
{
    public const int SharedCount = 6;

    public const int Count = PendingQueue.QueueCount + SharedCount;

    /// <summary>The queues below this index hold jobs by their state.</summary>
    public const int JobQueueCount = PendingQueue.QueueCount + 3;

    /// <summary>In the stored numbers, the shared queues follow the queues of the first 1,024 clients.</summary>
    private const int FirstSharedNumber = 1_024 * PendingQueue.QueuesPerClient;

    /// <summary>A queue's contribution to <see cref="JobTables.Checksum"/>.</summary>
    public static UInt128 Hash(int index, SequenceQueue queue) =>
        new StateHash(StateHash.ItemKind.Queue).Add((ulong)ToNumber(index)).Add(queue.Next).Finish();

    /// <summary>Whether a stored number is that of the completed or the cancelled jobs.</summary>
    public static bool HoldsFinishedJobs(uint number) => number is FirstSharedNumber or FirstSharedNumber + 2;

    /// <summary>Converts an index to the number that is stored.</summary>
    public static int ToNumber(int index) => index switch
    {
        < FirstSharedNumber => index,
        < PendingQueue.QueueCount => index + SharedCount,
        _ => index - PendingQueue.QueueCount + FirstSharedNumber,
    };

    public static int FromNumber(int number) => number switch
    {
        < FirstSharedNumber => number,
        < FirstSharedNumber + SharedCount => number - FirstSharedNumber + PendingQueue.QueueCount,
        _ => number - SharedCount,
    };
}
