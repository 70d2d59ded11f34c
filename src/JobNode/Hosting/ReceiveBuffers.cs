using System.Buffers;
using System.Runtime.InteropServices;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Hosting;

/// <summary>
/// The memory pool of the API port. Kestrel's own has blocks of 4 KiB, so an upload of 100 KB takes 25 reads, each with two
/// system calls. With these, it takes one or two.
/// </summary>
/// <remarks>
/// Kestrel only holds a block while it has unread or unsent bytes, so an idle connection has none. A small request touches only
/// the first page of its block. Once all large blocks are in use, connections get small ones.
/// </remarks>
internal sealed class ReceiveBuffers : IMemoryPoolFactory<byte>, IDisposable
{
    public const int LargeBytes = 128 << 10;

    /// <summary>32 MiB: enough for the uploads that all lanes of several cores hash, and for those that are next.</summary>
    public const int MaxLargeBlocks = 256;

    public static readonly TimeSpan TrimInterval = TimeSpan.FromSeconds(30);

    private const int SmallBytes = 4 << 10;

    /// <summary>Guards the fields below. Nothing is called under it.</summary>
    private readonly Lock _lock = new();

    /// <summary>The block that was returned last is the most likely to be in a cache.</summary>
    private readonly Stack<Block> _free = new();
    private readonly ITimer _trimming;
    private int _rented;

    /// <summary>The most blocks in use since the last trim.</summary>
    private int _peak;

    public ReceiveBuffers(TimeProvider time) => _trimming = time.CreateTimer(_ => Trim(), null, TrimInterval, TrimInterval);

    /// <summary>Large blocks that are in use or kept for reuse.</summary>
    public int LargeBlocks
    {
        get
        {
            lock (_lock)
            {
                return _rented + _free.Count;
            }
        }
    }

    /// <summary>Kestrel creates a pool per I/O queue. They share the blocks, so that the limit applies to the node.</summary>
    public MemoryPool<byte> Create(MemoryPoolOptions? options = null) => new Pool(this);

    public void Dispose() => _trimming.Dispose();

    private IMemoryOwner<byte> Rent()
    {
        lock (_lock)
        {
            if (_rented == MaxLargeBlocks)
            {
                return MemoryPool<byte>.Shared.Rent(SmallBytes);
            }

            _peak = Math.Max(_peak, ++_rented);
            if (_free.TryPop(out Block? block))
            {
                return block;
            }
        }

        return new Block(this);
    }

    private void Return(Block block)
    {
        lock (_lock)
        {
            _rented--;
            _free.Push(block);
        }
    }

    /// <summary>Leaves the blocks that were not needed lately to the garbage collector.</summary>
    private void Trim()
    {
        lock (_lock)
        {
            while (_rented + _free.Count > _peak)
            {
                _free.Pop();
            }

            _peak = _rented;
        }
    }

    private sealed class Pool(ReceiveBuffers buffers) : MemoryPool<byte>
    {
        /// <summary>The size that every block has at least. Pipes get larger sizes elsewhere.</summary>
        public override int MaxBufferSize => SmallBytes;

        public override IMemoryOwner<byte> Rent(int minBufferSize = -1) => buffers.Rent();

        protected override void Dispose(bool disposing)
        {
            // The blocks belong to all pools.
        }
    }

    private sealed class Block(ReceiveBuffers buffers) : IMemoryOwner<byte>
    {
        public Memory<byte> Memory { get; } =
            MemoryMarshal.CreateFromPinnedArray(GC.AllocateUninitializedArray<byte>(LargeBytes, pinned: true), 0, LargeBytes);

        public void Dispose() => buffers.Return(this);
    }
}
