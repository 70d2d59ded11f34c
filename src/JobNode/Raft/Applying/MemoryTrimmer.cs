namespace JobNode.Raft.Applying;

/// <summary>Returns free memory to the OS when that is worth a GC pause. The GC only runs when the process allocates, so an idle
/// node would keep its garbage indefinitely.</summary>
internal sealed class MemoryTrimmer(RaftLog log, TimeProvider time)
{
    /// <summary>Collect once more than this many jobs have expired, provided they outnumber the remaining ones.</summary>
    private const int MinFreedJobs = 100_000;

    /// <summary>A node that allocates less than this per tick counts as idle. A truly idle one allocates about a tenth of
    /// it.</summary>
    private const long MaxIdleAllocationBytes = 1 << 20;

    /// <summary>An idle node collects only after allocating this much since its last collection.</summary>
    private const long MinGarbageBytes = 64 << 20;

    /// <summary>An idle node does not collect a larger heap: compaction pauses all threads for about 1 ms per 3 MB of live
    /// data.</summary>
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

    /// <summary>Call this about once a second.</summary>
    public void Tick(int jobs, bool isMemoryLow)
    {
        _peakJobs = Math.Max(_peakJobs, jobs);
        long allocated = GC.GetTotalAllocatedBytes();
        bool isIdle = allocated - _allocatedAtTick < MaxIdleAllocationBytes;
        _allocatedAtTick = allocated;
        bool hasQueueShrunk = _peakJobs - jobs > Math.Max(MinFreedJobs, jobs);
        bool hasIdleGarbage = isIdle
            && allocated - _allocatedAtCollection > MinGarbageBytes
            && GC.GetTotalMemory(forceFullCollection: false) < MaxHeapBytes;
        bool mayCollect = _collectedAt is null || time.GetElapsedTime(_collectedAt.Value) > MinInterval;
        if (mayCollect && (isMemoryLow || hasQueueShrunk || hasIdleGarbage))
        {
            Collect(log);
            _collectedAt = time.GetTimestamp();
            _peakJobs = jobs;
            _allocatedAtCollection = allocated;
        }
    }
}
