using System.Buffers;
using JobNode.Api.Limiting;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Api.Limiting;

public sealed class ReceiveBuffersTests
{
    private const int LargeBytes = 128 << 10;
    private const int MaxLargeBlocks = ReceiveBuffers.MaxBytes / LargeBytes;

    [Fact]
    public void All_pools_together_have_a_limited_number_of_large_blocks()
    {
        using var buffers = new ReceiveBuffers(LargeBytes, new FakeTimeProvider());
        IMemoryOwner<byte>[] blocks = [.. Enumerable.Range(0, 4_096).Select(_ => buffers.Create().Rent())];
        Assert.Equal(MaxLargeBlocks, blocks.Count(block => block.Memory.Length == LargeBytes));
        Assert.Equal(4_096 - MaxLargeBlocks, blocks.Count(block => block.Memory.Length == 4_096));

        blocks[0].Dispose();
        Assert.Same(blocks[0], buffers.Create().Rent());
    }

    [Fact]
    public void Blocks_that_are_no_longer_needed_are_released()
    {
        var time = new FakeTimeProvider();
        using var buffers = new ReceiveBuffers(LargeBytes, time);
        MemoryPool<byte> pool = buffers.Create();
        IMemoryOwner<byte>[] blocks = [.. Enumerable.Range(0, 10).Select(_ => pool.Rent())];
        Array.ForEach(blocks[3..], block => block.Dispose());
        time.Advance(ReceiveBuffers.TrimInterval);
        Assert.Equal(10, buffers.LargeBlocks);
        time.Advance(ReceiveBuffers.TrimInterval);
        Assert.Equal(3, buffers.LargeBlocks);
    }
}
