using System.Globalization;
using DotNext.IO.Log;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>
/// One file of the journal: a sequence of blocks. Each block is synced before the next is written, so only the last one can be
/// torn, and a valid block after an invalid one means corruption.
/// </summary>
internal sealed class JournalSegment : IDisposable
{
    public const string Extension = ".journal";

    /// <summary>
    /// How far ahead the file is filled with zeros. Overwriting is faster than appending, because a sync then need not persist a
    /// new file size.
    /// </summary>
    private const int PreallocationBytes = 1 << 18;

    /// <summary>The space that is always preallocated after the last block, for a trailer.</summary>
    private const int MaxTrailerBytes = 64;

    private static readonly byte[] s_zeros = new byte[PreallocationBytes];

    private readonly string _path;
    private readonly long _number;
    private readonly SafeFileHandle _handle;
    private readonly OpenFile _file;
    private long _length;
    private BlockMark _lastBlock;

    /// <summary>The block that was the last one at the previous <see cref="FindLostFile"/>.</summary>
    private BlockMark _checkedBlock;

    private JournalSegment(string path, FileMode mode, FileAccess access)
    {
        _path = path;
        _number = long.Parse(Path.GetFileNameWithoutExtension(path), CultureInfo.InvariantCulture);
        _handle = File.OpenHandle(path, mode, access, FileShare.ReadWrite | FileShare.Delete);
        _file = new OpenFile(path);
        _length = RandomAccess.GetLength(_handle);
    }

    /// <summary>The total size of the blocks, excluding preallocated space.</summary>
    public long Size { get; private set; }

    /// <summary>Whether a continuation record says that another segment follows.</summary>
    public bool IsContinued { get; private set; }

    /// <summary>The lowest log index in this segment.</summary>
    public long FirstIndex { get; private set; } = long.MaxValue;

    /// <summary>Opens all segments of a journal, in order. Returns none if the directory is missing.</summary>
    public static IReadOnlyList<JournalSegment> OpenAll(string directory, FileAccess access)
    {
        if (!Directory.Exists(directory))
        {
            return [];
        }

        IEnumerable<string> paths = Directory.GetFiles(directory, "*" + Extension)
            .Where(path => long.TryParse(Path.GetFileNameWithoutExtension(path), CultureInfo.InvariantCulture, out _))
            .Order(StringComparer.Ordinal);
        return [.. paths.Select(path => new JournalSegment(path, FileMode.Open, access))];
    }

    /// <summary>Creates the segment after <paramref name="last"/>, or the first segment.</summary>
    public static JournalSegment Create(string directory, JournalSegment? last) => new(
        Path.Combine(directory, $"{(last?._number ?? 0) + 1:D10}{Extension}"), FileMode.CreateNew, FileAccess.ReadWrite);

    /// <summary>Replays the records up to the first invalid block.</summary>
    /// <exception cref="IntegrityException">The segment is corrupt.</exception>
    public void Read(Action<JournalEntry> onEntry, Action<JournalRecord> onMetadata)
    {
        var reader = new SegmentReader(_handle, _length, _number);
        long end = 0;
        try
        {
            while (reader.TryReadBlock(end, out ReadOnlyMemory<byte> block))
            {
                foreach (JournalRecord record in JournalBlock.Read(block, end))
                {
                    Read(record, onEntry, onMetadata);
                }

                _lastBlock = new BlockMark(end, JournalBlock.ChecksumOf(block.Span));
                end += block.Length;
            }

            if (reader.HasBlockFrom(end))
            {
                throw new IntegrityException($"corrupt block at byte {end}");
            }
        }
        catch (IntegrityException error)
        {
            throw new IntegrityException($"{_path}: {error.Message}", error);
        }

        Size = end;
    }

    /// <summary>
    /// Rewrites the last block: if its sync failed, it is readable but may never reach the disk (see
    /// <see cref="SyncFailedException"/>). Also zeroes the remains of a torn block. Does not truncate the file, so that a node
    /// with a full disk can still vote using the preallocated space.
    /// </summary>
    public void RewriteTail()
    {
        byte[] last = new byte[Size - _lastBlock.Position];
        if (RandomAccess.Read(_handle, last, _lastBlock.Position) != last.Length)
        {
            throw new IntegrityException($"{_path} was truncated while it was being read");
        }

        RandomAccess.Write(_handle, last, _lastBlock.Position);
        for (long at = Size; at < _length; at += PreallocationBytes)
        {
            RandomAccess.Write(_handle, s_zeros.AsSpan(0, (int)Math.Min(PreallocationBytes, _length - at)), at);
        }

        DurableFile.Sync(_handle, _path);
    }

    /// <summary>Writes and syncs a block.</summary>
    public void Write(JournalBlock block)
    {
        long start = Size;
        ReadOnlySpan<byte> bytes = block.Seal(_number, start);
        long end = start + bytes.Length;
        RandomAccess.Write(_handle, bytes, start);
        if (end + MaxTrailerBytes > _length)
        {
            RandomAccess.Write(_handle, s_zeros, end);
            _length = end + PreallocationBytes;
        }

        DurableFile.SyncData(_handle, _path);
        Size = end;
        _lastBlock = new BlockMark(start, JournalBlock.ChecksumOf(bytes));
        foreach ((JournalEntry entry, int offset) in block.Entries)
        {
            entry.SetLocation(_handle, start + offset);
            FirstIndex = Math.Min(FirstIndex, entry.Index);
        }
    }

    /// <summary>Writes a small, unsynced block after the last one. The next block overwrites it.</summary>
    public void WriteTrailer(JournalBlock block) => RandomAccess.Write(_handle, block.Seal(_number, Size), Size);

    /// <summary>Returns the path if it no longer leads to this segment's data; otherwise null.</summary>
    /// <remarks>An old copy that is written over the file keeps its identity, but lacks recent blocks. The last one may have been
    /// appended since, so the one of the previous call is checked too.</remarks>
    public string? FindLostFile()
    {
        if (!_file.IsInPlace(minSize: Size) || !Holds(_checkedBlock) || !Holds(_lastBlock))
        {
            return _path;
        }

        _checkedBlock = _lastBlock;
        return null;
    }

    /// <summary>Closes the file first: an open one would keep its space, and on Windows its name.</summary>
    public void Delete()
    {
        Dispose();
        File.Delete(_path);
    }

    public void Dispose() => _handle.Dispose();

    private bool Holds(BlockMark block)
    {
        if (block == default)
        {
            return true;
        }

        Span<byte> header = stackalloc byte[JournalBlock.HeaderSize];
        try
        {
            return RandomAccess.Read(_handle, header, block.Position) == header.Length
                && JournalBlock.ChecksumOf(header) == block.Checksum;
        }
        catch (IOException)
        {
            // The disk is failing, which the next write reports. That says nothing about who owns the file.
            return true;
        }
    }

    private void Read(JournalRecord record, Action<JournalEntry> onEntry, Action<JournalRecord> onMetadata)
    {
        if (record.Index == 0)
        {
            IsContinued |= record.Kind == RecordKind.Continuation;
            onMetadata(record with { Content = record.Content.ToArray() });
            return;
        }

        var entry = new JournalEntry(
            record.Index, record.Term, record.Kind == RecordKind.Configuration, record.Content.ToArray());
        entry.SetLocation(_handle, record.Position);
        FirstIndex = Math.Min(FirstIndex, record.Index);
        onEntry(entry);
    }

    private readonly record struct BlockMark(long Position, ulong Checksum);
}
