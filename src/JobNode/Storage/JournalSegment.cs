using System.Globalization;
using DotNext.IO.Log;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>
/// A file of the journal: a series of blocks. Each is written and synced before the next one, so only the last block can be
/// incomplete, and a valid block after an invalid one means that the file is damaged.
/// </summary>
internal sealed class JournalSegment : IDisposable
{
    private const string Extension = ".journal";

    /// <summary>Zeros are written this far ahead, because overwriting is faster than appending: the file system need not store a
    /// new size at each sync.</summary>
    private const int PreallocationBytes = 1 << 18;

    /// <summary>There is always room for a block of this size after the last one.</summary>
    private const int MaxTrailerBytes = 64;

    private static readonly byte[] s_zeros = new byte[PreallocationBytes];

    private readonly string _path;
    private readonly long _number;
    private readonly SafeFileHandle _handle;
    private long _length;
    private long _lastBlock;

    private JournalSegment(string path, FileMode mode, FileAccess access)
    {
        _path = path;
        _number = long.Parse(Path.GetFileNameWithoutExtension(path), CultureInfo.InvariantCulture);
        _handle = File.OpenHandle(path, mode, access, FileShare.ReadWrite | FileShare.Delete);
        _length = RandomAccess.GetLength(_handle);
    }

    /// <summary>The size of all blocks.</summary>
    public long Size { get; private set; }

    /// <summary>Whether there is a file after it.</summary>
    public bool IsContinued { get; private set; }

    /// <summary>The lowest index of its log entries.</summary>
    public long FirstIndex { get; private set; } = long.MaxValue;

    /// <summary>Opens all files of a journal, in order. There are none if the directory is missing.</summary>
    public static IReadOnlyList<JournalSegment> OpenAll(string directory, FileAccess access) => !Directory.Exists(directory) ? []
        : [.. Directory.GetFiles(directory, "*" + Extension).Order(StringComparer.Ordinal)
            .Select(path => new JournalSegment(path, FileMode.Open, access))];

    /// <summary>Creates the file after the last one, or the first one.</summary>
    public static JournalSegment Create(string directory, JournalSegment? last) => new(
        Path.Combine(directory, $"{(last?._number ?? 0) + 1:D10}{Extension}"), FileMode.CreateNew, FileAccess.ReadWrite);

    /// <summary>Reads all records, or those before the first damage.</summary>
    /// <exception cref="IntegrityException">It is damaged.</exception>
    public void Read(Action<JournalEntry> onEntry, Action<JournalRecord> onMetadata)
    {
        byte[] bytes = File.ReadAllBytes(_path);
        int end = 0;
        try
        {
            for (int size; (size = JournalBlock.SizeAt(bytes, end, _number)) > 0; end += size)
            {
                foreach (JournalRecord record in JournalBlock.Read(bytes, end, size))
                {
                    Read(record, onEntry, onMetadata);
                }

                _lastBlock = end;
            }

            if (bytes.AsSpan(end).ContainsAnyExcept((byte)0)
                && Enumerable.Range(end, bytes.Length - end).Any(at => JournalBlock.SizeAt(bytes, at, _number) > 0))
            {
                throw new IntegrityException($"it is damaged at byte {end}");
            }
        }
        catch (IntegrityException error)
        {
            throw new IntegrityException($"{_path}: {error.Message}", error);
        }

        Size = end;
    }

    /// <summary>
    /// Writes the last block again. If its sync failed, it can be read, but may never get to the disk (<see
    /// cref="SyncFailedException"/>). Also overwrites the rest of an incomplete block. Does not shorten the
    /// file, because a node whose disk is full can still vote with the space that it has.
    /// </summary>
    public void RewriteTail()
    {
        byte[] last = new byte[Size - _lastBlock];
        if (RandomAccess.Read(_handle, last, _lastBlock) != last.Length)
        {
            throw new IntegrityException($"{_path} became shorter while it was read");
        }

        RandomAccess.Write(_handle, last, _lastBlock);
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
        foreach ((JournalEntry entry, int offset) in block.Entries)
        {
            entry.SetLocation(_handle, start + offset);
            FirstIndex = Math.Min(FirstIndex, entry.Index);
        }
    }

    /// <summary>Writes a small block after the last one, without a sync. The next block will overwrite it.</summary>
    public void WriteTrailer(JournalBlock block) => RandomAccess.Write(_handle, block.Seal(_number, Size), Size);

    /// <summary>Deletes the file. Entries that were read from it still know their content.</summary>
    public void Delete() => File.Delete(_path);

    public void Dispose() => _handle.Dispose();

    private void Read(JournalRecord record, Action<JournalEntry> onEntry, Action<JournalRecord> onMetadata)
    {
        if (record.Index == 0)
        {
            IsContinued |= record.Kind == RecordKind.Continuation;
            onMetadata(record);
            return;
        }

        var entry = new JournalEntry(
            record.Index, record.Term, record.Kind == RecordKind.Configuration, record.Content.ToArray());
        entry.SetLocation(_handle, record.Position);
        FirstIndex = Math.Min(FirstIndex, record.Index);
        onEntry(entry);
    }
}
