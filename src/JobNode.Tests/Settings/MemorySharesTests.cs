using JobNode.Api.Limiting;
using JobNode.Settings;

namespace JobNode.Tests.Settings;

public sealed class MemorySharesTests
{
    /// <summary>What a connection with TLS takes outside the heap.</summary>
    private const int TlsBytes = 75 << 10;

    /// <summary>Every connection is open, every upload holds all that it may, and the allowance is used up.</summary>
    [Theory]
    [InlineData(512, false, 31)]
    [InlineData(512, true, 37)]
    [InlineData(1024, false, 33)]
    [InlineData(1024, true, 46)]
    [InlineData(2048, false, 37)]
    [InlineData(2048, true, 37)]
    public void The_largest_crowd_fits_beside_a_queue_that_is_so_full(long containerMiB, bool hasTls, int percent)
    {
        Assert.SkipWhen(ConnectionCounts.Ceiling < MemoryShares.MaxConnections, "This needs a higher limit of open files.");
        long container = containerMiB << 20;
        var memory = MemoryShares.DefaultFor(container / 4 * 3);
        var connections = ConnectionCounts.DefaultFor(memory, hasTls);

        long besideQueue = memory.Limit - memory.UsualRoom
            + memory.RequestAllowance
            + ((long)connections.Total * memory.ReadAhead)
            + ((long)connections.Uploads * RequestMemory.FreeBytes);
        long outsideHeap = hasTls ? (long)connections.Total * TlsBytes : 0;

        Assert.Equal(percent, 100 * (memory.Heap - besideQueue) / memory.UsualRoom);
        Assert.InRange(outsideHeap, 0, container - memory.Heap);
    }
}
