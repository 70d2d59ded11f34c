using DotNext.IO.Log;

namespace JobNode.Storage;

/// <summary>The ordered segments of a journal. New blocks are appended to the last one.</summary>
/// <param name="directory">The journal directory. If it is missing, there are no segments.</param>
/// <param name="access">Whether to open the segments for writing.</param>
internal sealed class JournalSegments(string directory, FileAccess access) : IDisposable
{
    private readonly List<JournalSegment> _segments = [.. JournalSegment.OpenAll(directory, access)];

    public JournalSegment Last => _segments[^1];

    /// <summary>Replays all records. An empty journal is valid only if <paramref name="mayBeNew"/> is set.</summary>
    /// <exception cref="IntegrityException">A segment is corrupt or missing.</exception>
    public void Read(Action<JournalEntry> onEntry, Action<JournalRecord> onMetadata, bool mayBeNew)
    {
        _segments.ForEach(segment => segment.Read(onEntry, onMetadata));
        JournalSegment? last = _segments.LastOrDefault(segment => segment.Size > 0);
        bool isMissing = last is null ? !mayBeNew : last.IsContinued;
        if (isMissing)
        {
            throw new IntegrityException($"{directory} or its newest segment is missing");
        }
    }

    /// <summary>Makes the last segment ready for appends. Call after <see cref="Read"/>.</summary>
    /// <param name="header">The first block, in case a new segment is needed.</param>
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

        // The previous instance may have crashed between a change and its sync.
        Last.RewriteTail();
        DurableFile.SyncDirectory(directory);
    }

    /// <summary>Starts a new segment with the given header block.</summary>
    public void Roll(JournalBlock header)
    {
        JournalSegment? previous = _segments.LastOrDefault();
        _segments.Add(JournalSegment.Create(directory, previous));
        Last.Write(header);
        DurableFile.SyncDirectory(directory);

        // The record is padded to the size of the trailer that it overwrites: older builds treat leftover bytes in any segment
        // but the last as corruption.
        previous?.Write(JournalBlock.Of(RecordKind.Continuation, new byte[sizeof(long)]));
    }

    /// <summary>Removes old segments whose entries all precede <paramref name="index"/>. The caller deletes them.</summary>
    /// <param name="index">The first index to keep.</param>
    /// <param name="keepsPrevious">Whether to keep two segments, so that a slightly lagging follower needs no snapshot.</param>
    /// <returns>Those segments, oldest first, and the first remaining index.</returns>
    public (List<JournalSegment> Removed, long FirstIndex) RemoveBefore(long index, bool keepsPrevious)
    {
        List<JournalSegment> removed = [];

        // A segment may hold only votes, and then says nothing about where its predecessor ends.
        while (_segments.Count > (keepsPrevious ? 2 : 1) && _segments.Skip(1).Any(later => later.FirstIndex <= index))
        {
            removed.Add(_segments[0]);
            _segments.RemoveAt(0);
        }

        return (removed, _segments[0].FirstIndex);
    }

    /// <summary>
    /// Deletes all segments but the last. Goes from newest to oldest, so an interruption leaves the oldest ones.
    /// </summary>
    public void DeleteOlder()
    {
        for (int i = _segments.Count - 2; i >= 0; i--)
        {
            _segments[i].Delete();
            _segments.RemoveAt(i);
        }

        DurableFile.SyncDirectory(directory);
    }

    /// <summary>Returns the path of a segment that was deleted or replaced, or null.</summary>
    public string? FindLostFile() => _segments.Select(segment => segment.FindLostFile()).FirstOrDefault(path => path is not null);

    /// <summary>Closes the segments. Evicted entries can no longer be read.</summary>
    public void Dispose() => _segments.ForEach(segment => segment.Dispose());
}
