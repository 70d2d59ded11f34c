using JobNode.Jobs.Sharing;
using JobNode.Settings;

namespace JobNode.Harness;

/// <summary>A row of the sizing table in docs/sizing.md: what a voter in a container of this size holds.</summary>
internal sealed record Sizing(long ContainerBytes)
{
    /// <summary>The time that a job has to be computed and pulled.</summary>
    private const int SecondsUnpulled = 2 * 60;

    private const long SecondsPulled = Limits.MinPulledRetentionMs / 1_000;

    private static readonly long PlainBytes = Footprint.BytesOf(proofPoints: 0, hasKey: false, hasBatch: false, name: "");

    /// <summary>A job with a name, an idempotency key and a batch.</summary>
    private static readonly long NamedBytes = Footprint.BytesOf(proofPoints: 0, hasKey: true, hasBatch: true, name: "file");

    /// <summary>What .NET allows the heap in a container.</summary>
    public long HeapBytes => ContainerBytes / 4 * 3;

    public long PlainJobs => CountJobs(PlainBytes);

    public long NamedJobs => CountJobs(NamedBytes);

    public double PlainRate => RateOf(PlainBytes);

    public double NamedRate => RateOf(NamedBytes);

    private long Room => MemoryShares.DefaultFor(HeapBytes).UsualRoom;

    private long CountJobs(long bytesPerJob) => Math.Min(Limits.MaxJobs, Room / bytesPerJob);

    /// <summary>A pull that takes many results releases their reservations.</summary>
    private double RateOf(long bytesPerJob)
    {
        double byteSeconds = (SecondsUnpulled * bytesPerJob) + (SecondsPulled * (bytesPerJob - Footprint.DeliveryBytes));
        return Math.Min((double)Limits.MaxJobs / (SecondsUnpulled + SecondsPulled), Room / byteSeconds);
    }
}
