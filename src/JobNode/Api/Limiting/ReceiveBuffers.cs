using System.Buffers;
using System.Runtime.InteropServices;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Api.Limiting;

/// <summary>
/// The API port's memory pool. Kestrel's default pool has 4 KiB blocks, so a 100 KB upload takes 25 reads of two system calls
/// each. With large blocks, it takes one or two.
/// </summary>
/// <remarks>
/// Kestrel holds a block only while it has unread or unsent bytes, so idle connections hold none. A small request touches only
/// the first page of its block. Once the large blocks are exhausted, connections get small ones.
/// </remarks>
internal sealed class ReceiveBuffers : IMemoryPoolFactory<byte>, IDisposable
{
    /// <summary>All large blocks together. That is enough for the uploads in all lanes of several cores, and those queued.
    /// </summary>
    public const int MaxBytes = 32 << 20;

    public static readonly TimeSpan TrimInterval = TimeSpan.FromSeconds(30);

    private const int SmallBytes = 4 << 10;

    /// <summary>Guards the fields below. Nothing is called under it.</summary>
    private readonly Lock _lock = new();

    /// <summary>This is a stack, because the most recently returned block is the most likely to be in the CPU cache.</summary>
    private readonly Stack<Block> _free = new();
    private readonly ITimer _trimming;
    private readonly int _largeBytes;
    private int _rented;

    /// <summary>The peak number of rented blocks since the last trim.</summary>
    private int _peak;

    public ReceiveBuffers(int largeBytes, TimeProvider time)
    {
        _largeBytes = largeBytes;
        _trimming = time.CreateTimer(_ => Trim(), null, TrimInterval, TrimInterval);
    }

    /// <summary>The number of large blocks, rented or free.</summary>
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

    /// <summary>Kestrel creates one pool per I/O queue. The pools share their blocks, so the limit is per node.</summary>
    public MemoryPool<byte> Create(MemoryPoolOptions? options = null) => new Pool(this);

    public void Dispose() => _trimming.Dispose();

    private IMemoryOwner<byte> Rent()
    {
        lock (_lock)
        {
            if (_rented == MaxBytes / _largeBytes)
            {
                return MemoryPool<byte>.Shared.Rent(SmallBytes);
            }

            _rented++;
            _peak = Math.Max(_peak, _rented);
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

    /// <summary>Releases the blocks in excess of the recent peak to the GC.</summary>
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
        /// <summary>The guaranteed minimum block size. Pipes allocate larger requests elsewhere.</summary>
        public override int MaxBufferSize => SmallBytes;

        public override IMemoryOwner<byte> Rent(int minBufferSize = -1) => buffers.Rent();

        protected override void Dispose(bool disposing)
        {
            // There is nothing to release: the pools share their blocks.
        }
    }

    private sealed class Block(ReceiveBuffers buffers) : IMemoryOwner<byte>
    {
        public Memory<byte> Memory { get; } = MemoryMarshal.CreateFromPinnedArray(
            GC.AllocateUninitializedArray<byte>(buffers._largeBytes, pinned: true), 0, buffers._largeBytes);

        public void Dispose() => buffers.Return(this);
    }
}
