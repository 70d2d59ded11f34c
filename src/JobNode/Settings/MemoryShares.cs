namespace JobNode.Settings;

/// <summary>How <c>--max-memory</c> is divided among the program, snapshots and the queue.</summary>
internal readonly record struct MemoryShares(long Limit)
{
    private const long BaseOverheadBytes = 64 << 20;
    private const long MinSnapshotAllowance = 4 << 20;

    /// <summary>The memory for the old values that snapshots and backups hold while they are written.</summary>
    public long SnapshotAllowance => Math.Max(Limit / 32, MinSnapshotAllowance);

    /// <summary>The room under ordinary load. It does not grow while a node is idle, so that a burst of requests fits.</summary>
    public long UsualRoom => Math.Max(Limit - BaseOverheadBytes - (Limit / 16) - SnapshotAllowance, Limit / 4);

    /// <summary>What .NET allows the heap: the machine's memory, or three quarters of a container's.</summary>
    public static long HeapBytes => GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;

    public static MemoryShares Of(NodeOptions options) =>
        options.MaxMemoryBytes is { } limit ? new(limit) : DefaultFor(HeapBytes);

    public static MemoryShares DefaultFor(long heapBytes) => new(heapBytes / 5 * 4);
}
