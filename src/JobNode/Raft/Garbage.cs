namespace JobNode.Raft;

/// <summary>Returns free memory to the system when it is worth a pause. .NET does so only while a program needs new memory, and
/// an idle node needs none.</summary>
internal sealed class Garbage(VoterLog log, TimeProvider time)
{
    /// <summary>Once so many jobs were forgotten, and more than are left, their memory is returned.</summary>
    private const int JobsFreedMin = 100_000;

    /// <summary>An idle node allocates a tenth of this between two looks.</summary>
    private const long IdleBytesMax = 1 << 20;

    /// <summary>How much must have been allocated since the last collection, before an idle node collects again.</summary>
    private const long GarbageMin = 64 << 20;

    /// <summary>The collector moves what is still in use, and everybody waits for about a millisecond per 3 MB.</summary>
    private const long MovedMax = 512 << 20;

    private static readonly TimeSpan PauseBetweenCollections = TimeSpan.FromSeconds(30);

    private long? _collected;
    private long _allocatedThen;
    private long _allocatedBefore;
    private int _mostJobs;

    public static void Collect(VoterLog log)
    {
        log.ForgetContent();
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
    }

    /// <summary>Called about once a second.</summary>
    public void Look(int jobs, bool isMemoryShort)
    {
        _mostJobs = Math.Max(_mostJobs, jobs);
        long allocated = GC.GetTotalAllocatedBytes();
        bool isIdle = allocated - _allocatedBefore < IdleBytesMax;
        _allocatedBefore = allocated;
        if ((isMemoryShort
                || _mostJobs - jobs > Math.Max(JobsFreedMin, jobs)
                || (isIdle && allocated - _allocatedThen > GarbageMin
                    && GC.GetTotalMemory(forceFullCollection: false) < MovedMax))
            && (_collected is null || time.GetElapsedTime(_collected.Value) > PauseBetweenCollections))
        {
            Collect(log);
            (_collected, _mostJobs, _allocatedThen) = (time.GetTimestamp(), jobs, allocated);
        }
    }
}
