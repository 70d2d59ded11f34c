using JobNode.Health;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;

namespace JobNode.Bench.Soak;

/// <summary>A row of the sizing table in docs/operations.md: what a voter in a container of this size holds.</summary>
internal sealed record Sizing(long ContainerBytes)
{
    /// <summary>A job stays for ten minutes after its pull. This leaves two more to compute and pull it.</summary>
    private const int SecondsPerJob = 12 * 60;

    /// <summary>What .NET allows the heap in a container.</summary>
    public long HeapBytes => ContainerBytes / 4 * 3;

    public long PlainJobs => CountJobs(Table<JobRecord>.ItemBytes);

    /// <summary>Jobs with a name, an idempotency key and a batch.</summary>
    public long NamedJobs => CountJobs(Table<JobRecord>.ItemBytes + Table<KeyRecord>.ItemBytes + Table<Label>.ItemBytes);

    public double PlainRate => (double)PlainJobs / SecondsPerJob;

    public double NamedRate => (double)NamedJobs / SecondsPerJob;

    private long CountJobs(long bytesPerJob) =>
        Math.Min(Limits.MaxJobs, MemoryBudget.UsualRoomOf(MemoryBudget.DefaultLimitOf(HeapBytes)) / bytesPerJob);
}
