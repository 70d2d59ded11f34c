using DotNext.IO.Log;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>
/// Reads the blocks of a journal segment through a small buffer. A node replays its journal with all jobs in memory, so it may
/// have no room for a whole segment.
/// </summary>
/// <param name="file">The segment's file.</param>
/// <param name="length">Its length.</param>
/// <param name="segment">The segment's number.</param>
internal sealed class SegmentReader(SafeFileHandle file, long length, long segment)
{
    private const int BufferBytes = 64 << 10;

    private byte[] _buffer = new byte[BufferBytes];

    /// <summary>The part of the file that is in the buffer.</summary>
    private long _start;
    private long _end;

    /// <summary>Reads the block at a position, unless there is no valid one. The next call overwrites it.</summary>
    /// <exception cref="Jobs.NewerDataException">The block has a newer format.</exception>
    public bool TryReadBlock(long position, out ReadOnlyMemory<byte> block)
    {
        long size = JournalBlock.SizeOf(Read(position, JournalBlock.HeaderSize).Span, position, segment);
        if (size == 0 || size > length - position)
        {
            block = default;
            return false;
        }

        block = Read(position, (int)size);
        return JournalBlock.IsIntact(block.Span);
    }

    /// <summary>Whether a valid block begins anywhere at or after a position.</summary>
    public bool HasBlockFrom(long position)
    {
        if (HasOnlyZerosFrom(position))
        {
            return false;
        }

        for (long at = position; at < length; at++)
        {
            if (TryReadBlock(at, out _))
            {
                return true;
            }
        }

        return false;
    }

    private bool HasOnlyZerosFrom(long position)
    {
        for (long at = position; at < length; at += BufferBytes)
        {
            if (Read(at, BufferBytes).Span.ContainsAnyExcept((byte)0))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Returns fewer bytes only at the end of the file.</summary>
    private ReadOnlyMemory<byte> Read(long position, int maxCount)
    {
        int count = (int)Math.Min(maxCount, length - position);
        if (position < _start || position + count > _end)
        {
            Fill(position, count);
        }

        return _buffer.AsMemory((int)(position - _start), count);
    }

    private void Fill(long position, int minCount)
    {
        if (minCount > _buffer.Length)
        {
            _buffer = new byte[minCount];
        }

        _start = position;
        _end = position;
        while (_end < position + minCount)
        {
            int read = RandomAccess.Read(file, _buffer.AsSpan((int)(_end - _start)), _end);
            if (read == 0)
            {
                throw new IntegrityException("it was truncated while it was being read");
            }

            _end += read;
        }
    }
}
