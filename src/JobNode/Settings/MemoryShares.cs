namespace JobNode.Settings;

/// <summary>
/// How a node divides its memory. <c>--max-memory</c> covers the program, snapshots and the queue. Requests and connections come
/// on top, and follow the heap. They fit beside a full queue only in part: MemorySharesTests has the sum.
/// </summary>
/// <param name="Heap">What .NET allows the heap: the machine's memory, or three quarters of a container's.</param>
/// <param name="Limit"><c>--max-memory</c>.</param>
internal readonly record struct MemoryShares(long Heap, long Limit)
{
    /// <summary>The longest line of a bulk enqueue is the largest request.</summary>
    public const int MinRequestAllowance = 16 << 20;

    public const int MaxConnections = 4096;

    private const long BaseOverheadBytes = 64 << 20;
    private const long MinSnapshotAllowance = 4 << 20;

    /// <summary>Outside the allowance, an upload holds its read-ahead, and up to 128 KiB of its body.</summary>
    private const int HeapPerUpload = 384 << 10;

    /// <summary>The size of a TLS record.</summary>
    private const int MinReadAhead = 16 << 10;

    /// <summary>More is slower for concurrent uploads, whose bytes have left the CPU cache when they are hashed.</summary>
    private const int MaxReadAhead = 128 << 10;

    /// <summary>The memory for the old values that snapshots and backups hold while they are written.</summary>
    public long SnapshotAllowance => Math.Max(Limit / 32, MinSnapshotAllowance);

    /// <summary>On the leader: the memory for the jobs that runners hold.</summary>
    public long AssignmentAllowance => Limit / 16;

    /// <summary>The room under ordinary load. It does not grow while a node is idle, so that a burst of requests fits.</summary>
    public long UsualRoom => Math.Max(Limit - BaseOverheadBytes - (Limit / 16) - SnapshotAllowance, Limit / 4);

    /// <summary>What all requests may hold together, beyond their free part.</summary>
    public long RequestAllowance => Math.Max(Heap / 8, MinRequestAllowance);

    /// <summary>What a connection receives before it is read: 16 KiB per 512 MiB of a container.</summary>
    public int ReadAhead => (int)Math.Clamp(Heap / 6 / MaxConnections, MinReadAhead, MaxReadAhead);

    /// <summary>How many uploads the heap affords at once.</summary>
    public long Uploads => Heap / HeapPerUpload;

    public static MemoryShares Of(NodeOptions options)
    {
        MemoryShares shares = DefaultFor(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes);
        return shares with { Limit = options.MaxMemoryBytes ?? shares.Limit };
    }

    public static MemoryShares DefaultFor(long heap) => new(heap, heap / 5 * 4);
}
