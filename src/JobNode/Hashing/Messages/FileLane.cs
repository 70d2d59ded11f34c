using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Platform;
using Microsoft.Win32.SafeHandles;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Messages;

/// <summary>A file that is being hashed: its handle, buffer and hash value. It is reused for one file after another.</summary>
internal sealed unsafe class FileLane
{
    private const int CacheLineBytes = 64;

    /// <summary>
    /// Lanes take turns with small reads, and a hard disk would seek for each. A seek takes as long as reading 1.5 MB, so a file
    /// that outlasts its first buffer is fetched in runs of this size.
    /// </summary>
    private const int ReadAheadBytes = 8 << 20;

    private readonly HashFunction _function;
    private readonly ulong[] _state = new ulong[StateWords];
    private readonly int _capacity;

    /// <summary>The buffer is pinned. It has room for the padding and for aligning the start to a cache line.</summary>
    private readonly byte[] _buffer;

    /// <summary>The file stays open after its end, so that several can be closed together.</summary>
    private SafeFileHandle? _file;
    private bool _hasEnded;
    private int _index;
    private long _length;
    private long _readAheadEnd;
    private string? _error;

    /// <summary>The buffered blocks that have not been absorbed.</summary>
    private byte* _next;
    private int _blocks;

    public FileLane(HashFunction function, int bufferBytes)
    {
        _function = function;
        _capacity = bufferBytes / function.BlockBytes * function.BlockBytes;
        _buffer = GC.AllocateUninitializedArray<byte>(CacheLineBytes + _capacity + function.BlockBytes, pinned: true);
    }

    public bool IsDone => _hasEnded && _blocks == 0;

    public HashedFile Result
    {
        get
        {
            Digest512 digest = default;
            if (_error is null)
            {
                _function.WriteDigest(_state, digest.Bytes);
            }

            return new(_index, digest, _length, _error);
        }
    }

    /// <summary>Runs the kernel until one of the lanes runs out of buffered blocks.</summary>
    [SkipLocalsInit]
    public static void Absorb(MessageKernel kernel, ReadOnlySpan<FileLane> lanes)
    {
        Span<ulong> states = stackalloc ulong[lanes.Length * StateWords];
        Span<nint> messages = stackalloc nint[lanes.Length];
        int blocks = int.MaxValue;
        for (int i = 0; i < lanes.Length; i++)
        {
            lanes[i]._state.CopyTo(states.Slice(i * StateWords, StateWords));
            messages[i] = (nint)lanes[i]._next;
            blocks = Math.Min(blocks, lanes[i]._blocks);
        }

        kernel.Absorb(states, messages, blocks);
        for (int i = 0; i < lanes.Length; i++)
        {
            states.Slice(i * StateWords, StateWords).CopyTo(lanes[i]._state);
            lanes[i]._next += blocks * kernel.Function.BlockBytes;
            lanes[i]._blocks -= blocks;
        }
    }

    /// <summary>Starts a file. If it cannot be opened, the lane is done at once.</summary>
    public void Open(int index, Func<int, SafeFileHandle> open)
    {
        _index = index;
        _length = 0;
        _readAheadEnd = 0;
        _error = null;
        _function.InitialState.Span.CopyTo(_state);
        try
        {
            _file = open(index);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _error = e.Message;
        }

        _hasEnded = _file is null;
    }

    /// <summary>Refills the buffer if it is empty. Afterwards, the lane either has a block or is done.</summary>
    /// <returns>The number of bytes read.</returns>
    public int Fill(CancellationToken cancellation)
    {
        if (_blocks > 0 || _hasEnded || _file is null)
        {
            return 0;
        }

        _next = (byte*)((Marshal.UnsafeAddrOfPinnedArrayElement(_buffer, 0) + CacheLineBytes - 1) & -CacheLineBytes);
        int filled = 0;

        try
        {
            // Only an empty read marks the end: pipes and files in /proc also return short ones, and so does a
            // disk before a bad sector. Asking for the size would cost as much as that read.
            for (int read = -1; filled < _capacity && read != 0; filled += read)
            {
                cancellation.ThrowIfCancellationRequested();
                read = FileSystem.Current.Read(_file, new Span<byte>(_next + filled, _capacity - filled));
            }
        }
        catch (IOException error)
        {
            _error = error.Message;
        }

        _length += filled;
        if (_error is not null)
        {
            _blocks = 0;
        }
        else if (filled < _capacity)
        {
            _blocks = Pad(filled) / _function.BlockBytes;
        }
        else
        {
            _blocks = filled / _function.BlockBytes;
        }

        if (filled < _capacity)
        {
            _hasEnded = true;
        }
        else if (_readAheadEnd - _length < ReadAheadBytes / 4)
        {
            FileSystem.Current.ReadAhead(_file, Math.Max(_readAheadEnd, _length), ReadAheadBytes);
            _readAheadEnd = Math.Max(_readAheadEnd, _length) + ReadAheadBytes;
        }

        return filled;
    }

    /// <summary>Hands over the file for closing, if it is open.</summary>
    public SafeFileHandle? TakeFile()
    {
        SafeFileHandle? file = _file;
        _file = null;
        return file;
    }

    public void Close() => TakeFile()?.Dispose();

    /// <summary>Appends the padding, so that the last blocks also run in a lane.</summary>
    /// <returns>The new number of buffered bytes.</returns>
    private int Pad(int filled) =>
        BodyHasher.Pad(_function, new Span<byte>(_next, _capacity + _function.BlockBytes), filled, (ulong)_length);
}
