using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Health;

/// <summary>
/// Works out how much of <c>--max-memory</c> is left for the queue: room = limit − overhead. The overhead is all else that the
/// process holds, such as code and connections.
/// </summary>
/// <remarks>
/// A reading of the process's memory includes garbage, which must neither evict history nor refuse a job. So a reading may lower
/// the overhead at any time, but raise it only by what has lasted from one collection to the next.
/// </remarks>
internal sealed class MemoryBudget(RaftLog log, ReplicatedJobs jobs, NodeOptions options, TimeProvider time)
{
    private const long BaseOverheadBytes = 64 << 20;

    /// <summary>Above this part of the limit, a collection shows how much is really in use.</summary>
    private const double CollectAbove = 0.95;

    /// <summary>The time between two such collections, as a multiple of the last one's pause.</summary>
    private const int PausesBetweenCollections = 100;

    private long _measuredOverhead;

    /// <summary>The lowest overhead that was read since the last collection.</summary>
    private long _lowestReading;
    private long _nextCollectionAt = long.MinValue;

    public long Limit { get; } = options.MaxMemoryBytes ?? DefaultLimitOf(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes);

    /// <summary>The room is negative if the process exceeds its limit even without jobs.</summary>
    public long Room => Math.Min(UsualRoomOf(Limit), Limit - Volatile.Read(ref _measuredOverhead));

    /// <summary>Whether the queue exceeded <see cref="Room"/> at the last sample.</summary>
    public bool IsLow { get; private set; }

    /// <summary>Whether the process holds so much free memory that returning it is worth a long pause. A queue that is full of
    /// history stays near the limit for good, so merely reaching it is no reason.</summary>
    public bool IsFarExceeded => Environment.WorkingSet > 1.1 * Limit;

    /// <param name="heapBytes">What .NET allows the heap: the machine's memory, or three quarters of a container's.</param>
    public static long DefaultLimitOf(long heapBytes) => heapBytes / 5 * 4;

    /// <summary>The room under ordinary load. It does not grow while a node is idle, so that a burst of requests fits.</summary>
    public static long UsualRoomOf(long limit) => Math.Max(limit - BaseOverheadBytes - (limit / 16), limit / 4);

    /// <summary>Call this about once a second.</summary>
    public void Sample()
    {
        // Jobs that are being loaded are not in the queue yet, and would count as overhead.
        if (options.OwnsProcess && !log.IsLoading)
        {
            Volatile.Write(ref _measuredOverhead, MeasureOverhead());
        }

        IsLow = jobs.Read(tables => tables.Bytes) > Room;
    }

    private long MeasureOverhead()
    {
        (long queue, long overhead) = Read();
        _lowestReading = Math.Min(_lowestReading, overhead);
        long startedAt = time.GetTimestamp();
        if (queue + overhead <= CollectAbove * Limit || startedAt < _nextCollectionAt)
        {
            return Math.Min(overhead, _measuredOverhead);
        }

        GC.Collect();
        _nextCollectionAt = startedAt + (PausesBetweenCollections * (time.GetTimestamp() - startedAt));
        long lowestBefore = _lowestReading;
        _lowestReading = Read().Overhead;
        return Math.Min(lowestBefore, _lowestReading);
    }

    /// <summary>Leaves out what new jobs reuse first: free space in the heap, and free slots in the tables.</summary>
    private (long Queue, long Overhead) Read()
    {
        long freeHeap = GC.GetGCMemoryInfo().TotalCommittedBytes - GC.GetTotalMemory(forceFullCollection: false);
        (long queue, long freeSlots) = jobs.Read(tables => (tables.Bytes, tables.FreeBytes));
        return (queue, Math.Max(0, Environment.WorkingSet - freeHeap - freeSlots - queue));
    }
}
