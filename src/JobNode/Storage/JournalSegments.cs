using DotNext.IO.Log;

namespace JobNode.Storage;

/// <summary>The files of a journal, in order. New blocks go into the last one.</summary>
/// <param name="directory">Their directory. If it is missing, there are none.</param>
/// <param name="access">Whether they will be written.</param>
internal sealed class JournalSegments(string directory, FileAccess access) : IDisposable
{
    /// <summary>A follower that is only moments behind can still get single entries, instead of a whole snapshot.</summary>
    private const int MinSegments = 2;

    private readonly List<JournalSegment> _segments = [.. JournalSegment.OpenAll(directory, access)];

    public JournalSegment Last => _segments[^1];

    /// <summary>Reads all records. There may be none if the journal may be new.</summary>
    /// <exception cref="IntegrityException">A file is damaged or missing.</exception>
    public void Read(Action<JournalEntry> onEntry, Action<JournalRecord> onMetadata, bool mayBeNew)
    {
        _segments.ForEach(segment => segment.Read(onEntry, onMetadata));
        if (_segments.LastOrDefault(segment => segment.Size > 0) is { } last ? last.IsContinued : !mayBeNew)
        {
            throw new IntegrityException($"{directory} is missing, or lacks its newest file");
        }
    }

    /// <summary>Makes sure that the last file can be written, after all were read.</summary>
    /// <param name="header">The first block, if a new file is needed.</param>
    public void PrepareForAppend(JournalBlock header)
    {
        if (_segments is [.., { Size: 0 } unfinished])
        {
            unfinished.Delete();
            _segments.Remove(unfinished);
        }

        if (_segments.Count == 0)
        {
            Roll(header);
        }

        // The last run may have ended between a change and its sync.
        Last.RewriteTail();
        DurableFile.SyncDirectory(directory);
    }

    /// <summary>Begins a new file with this block.</summary>
    public void Roll(JournalBlock header)
    {
        JournalSegment? previous = _segments.LastOrDefault();
        _segments.Add(JournalSegment.Create(directory, previous));
        Last.Write(header);
        DurableFile.SyncDirectory(directory);

        // As long as the block that it overwrites, because earlier builds take remains in an older file for damage.
        previous?.Write(JournalBlock.Of(RecordKind.Continuation, new byte[sizeof(long)]));
    }

    /// <summary>Deletes old files that have only entries before this index.</summary>
    /// <returns>The first index that is left.</returns>
    public long DeleteBefore(long index)
    {
        while (_segments.Count > MinSegments && _segments[1].FirstIndex <= index)
        {
            _segments[0].Delete();
            _segments.RemoveAt(0);
        }

        return _segments[0].FirstIndex;
    }

    /// <summary>Deletes all files but the last one. If this is interrupted, the oldest ones are left.</summary>
    public void DeleteOlder()
    {
        for (int i = _segments.Count - 2; i >= 0; i--)
        {
            _segments[i].Delete();
            _segments.RemoveAt(i);
        }

        DurableFile.SyncDirectory(directory);
    }

    /// <summary>Closes the files. Entries whose content is only there can no longer be read.</summary>
    public void Dispose() => _segments.ForEach(segment => segment.Dispose());
}
