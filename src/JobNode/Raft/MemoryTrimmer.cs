namespace JobNode.Raft;

/// <summary>Returns free memory to the system when it is worth a pause. .NET does so only while a program needs new memory, and
/// an idle node needs none.</summary>
internal sealed class MemoryTrimmer(RaftLog log, TimeProvider time)
{
    /// <summary>Once so many jobs were forgotten, and more than are left, their memory is returned.</summary>
    private const int MinFreedJobs = 100_000;

    /// <summary>An idle node allocates a tenth of this between two looks.</summary>
    private const long MaxIdleAllocationBytes = 1 << 20;

    /// <summary>How much must have been allocated since the last collection, before an idle node collects again.</summary>
    private const long MinGarbageBytes = 64 << 20;

    /// <summary>The collector moves what is still in use, and everybody waits for about a millisecond per 3 MB.</summary>
    private const long MaxHeapBytes = 512 << 20;

    private static readonly TimeSpan MinInterval = TimeSpan.FromSeconds(30);

    private long? _collectedAt;
    private long _allocatedAtCollection;
    private long _allocatedAtTick;
    private int _peakJobs;

    public static void Collect(RaftLog log)
    {
        log.EvictContent();
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
    }

    /// <summary>Called about once a second.</summary>
    public void Tick(int jobs, bool isMemoryLow)
    {
        _peakJobs = Math.Max(_peakJobs, jobs);
        long allocated = GC.GetTotalAllocatedBytes();
        bool isIdle = allocated - _allocatedAtTick < MaxIdleAllocationBytes;
        _allocatedAtTick = allocated;
        if ((isMemoryLow
                || _peakJobs - jobs > Math.Max(MinFreedJobs, jobs)
                || (isIdle && allocated - _allocatedAtCollection > MinGarbageBytes
                    && GC.GetTotalMemory(forceFullCollection: false) < MaxHeapBytes))
            && (_collectedAt is null || time.GetElapsedTime(_collectedAt.Value) > MinInterval))
        {
            Collect(log);
            (_collectedAt, _peakJobs, _allocatedAtCollection) = (time.GetTimestamp(), jobs, allocated);
        }
    }
}
