using System.Buffers;
using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using JobNode.Jobs;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Messages;

/// <summary>
/// Incremental hashing of request bodies. It avoids OpenSSL so that jobnode runs on machines without it. This is a mutable
/// struct to avoid an allocation per request; copying it forks the hash state.
/// </summary>
internal struct BodyHasher
{
    private State _state;
    private Block _partial;
    private int _partialBytes;
    private ulong _totalBytes;
    private bool _finished;

    public BodyHasher(HashFunction function)
    {
        Function = function;
        function.InitialState.Span.CopyTo(_state);
    }

    public HashFunction Function { get; }

    /// <summary>The number of bytes needed to complete the current block, or 0 at a block boundary.</summary>
    public readonly int BytesToBlockEnd => (BlockBytes - _partialBytes) % BlockBytes;

    private readonly int BlockBytes => Function.BlockBytes;

    /// <summary>Pads a message (FIPS 180-4, section 5.1) whose last <paramref name="filled"/> bytes start the buffer.</summary>
    /// <returns>The number of bytes in the buffer, which is now a whole number of blocks.</returns>
    public static int Pad(HashFunction function, Span<byte> buffer, int filled, ulong messageBytes)
    {
        int end = (filled + (2 * function.WordBytes) + function.BlockBytes) & -function.BlockBytes;
        Span<byte> padding = buffer[filled..end];
        padding.Clear();
        padding[0] = 0x80;
        BinaryPrimitives.WriteUInt64BigEndian(padding[^sizeof(ulong)..], messageBytes * 8);
        return end;
    }

    public void Append(in ReadOnlySequence<byte> bytes)
    {
        foreach (ReadOnlyMemory<byte> buffer in bytes)
        {
            Append(buffer.Span);
        }
    }

    public void Append(ReadOnlySpan<byte> bytes)
    {
        ThrowIfFinished();
        _totalBytes += (ulong)bytes.Length;
        if (_partialBytes > 0)
        {
            int taken = Math.Min(bytes.Length, BlockBytes - _partialBytes);
            bytes[..taken].CopyTo(_partial[_partialBytes..]);
            _partialBytes += taken;
            bytes = bytes[taken..];
            if (_partialBytes < BlockBytes)
            {
                return;
            }

            AbsorbBlocks(_partial[..BlockBytes]);
        }

        _partialBytes = bytes.Length % BlockBytes;
        AbsorbBlocks(bytes[..^_partialBytes]);
        bytes[^_partialBytes..].CopyTo(_partial);
    }

    /// <summary>Exports the intermediate hash value at a block boundary, so that a kernel can absorb the next blocks.</summary>
    public readonly void CopyStateTo(Span<ulong> state) => ((ReadOnlySpan<ulong>)_state).CopyTo(state);

    /// <summary>Imports the intermediate hash value after a kernel has absorbed the given number of blocks.</summary>
    public void Resume(ReadOnlySpan<ulong> state, int blocks)
    {
        Invariant.That(_partialBytes == 0 && !_finished, "a kernel continues a message at a block boundary");
        state.CopyTo(_state);
        _totalBytes += (ulong)blocks * (ulong)BlockBytes;
    }

    public Digest512 Finish()
    {
        Digest512 digest = default;
        Finish(digest.Bytes);
        return digest;
    }

    /// <summary>Pads the message and writes the digest. The hasher cannot be reused.</summary>
    public void Finish(Span<byte> digest64)
    {
        ThrowIfFinished();
        _finished = true;

        Span<byte> tail = stackalloc byte[2 * BlockBytes];
        _partial[.._partialBytes].CopyTo(tail);
        AbsorbBlocks(tail[..Pad(Function, tail, _partialBytes, _totalBytes)]);
        Function.WriteDigest(_state, digest64);
    }

    private unsafe void AbsorbBlocks(ReadOnlySpan<byte> blocks)
    {
        if (!blocks.IsEmpty)
        {
            fixed (byte* first = blocks)
            {
                Function.Stream.Absorb(_state, [(nint)first], blocks.Length / BlockBytes);
            }
        }
    }

    private readonly void ThrowIfFinished()
    {
        if (_finished)
        {
            throw new InvalidOperationException("This hash is already finished.");
        }
    }

    [InlineArray(StateWords)]
    private struct State
    {
        private ulong _first;
    }

    [InlineArray(BlockWords * sizeof(ulong))]
    private struct Block
    {
        private byte _first;
    }
}
