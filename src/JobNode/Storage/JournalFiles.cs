using DotNext.IO.Log;

namespace JobNode.Storage;

/// <summary>The files of a journal, in order. New blocks go into the last one.</summary>
/// <param name="folder">Their directory. If it is missing, there are none.</param>
/// <param name="access">Whether they will be written.</param>
internal sealed class JournalFiles(string folder, FileAccess access) : IDisposable
{
    /// <summary>A follower that is only moments behind can still get single entries, instead of a whole snapshot.</summary>
    private const int FilesKept = 2;

    private readonly List<JournalFile> _files = [.. JournalFile.OpenAll(folder, access)];

    public JournalFile Last => _files[^1];

    /// <summary>Reads all records. There may be none if the journal may be new.</summary>
    /// <exception cref="IntegrityException">A file is damaged or missing.</exception>
    public void Read(Action<JournalEntry> entryRead, Action<JournalRecord> otherRead, bool mayBeNew)
    {
        _files.ForEach(file => file.Read(entryRead, otherRead));
        if (_files.LastOrDefault(file => file.Size > 0) is { } last ? last.IsContinued : !mayBeNew)
        {
            throw new IntegrityException($"{folder} is missing, or lacks its newest file");
        }
    }

    /// <summary>Makes sure that the last file can be written, after all were read.</summary>
    /// <param name="head">The first block, if a new file is needed.</param>
    public void Continue(JournalBlock head)
    {
        if (_files is [.., { Size: 0 } unfinished])
        {
            unfinished.Delete();
            _files.Remove(unfinished);
        }

        if (_files.Count == 0)
        {
            Begin(head);
        }

        // The last run may have ended between a change and its sync.
        Last.WriteEndAgain();
        DurableFile.SyncFolder(folder);
    }

    /// <summary>Begins a new file with this block.</summary>
    public void Begin(JournalBlock head)
    {
        JournalFile? previous = _files.LastOrDefault();
        _files.Add(JournalFile.Create(folder, previous));
        Last.Write(head);
        DurableFile.SyncFolder(folder);

        // As long as the block that it overwrites, because earlier builds take remains in an older file for damage.
        previous?.Write(JournalBlock.Of(RecordKind.Continuation, new byte[sizeof(long)]));
    }

    /// <summary>Deletes old files that have only entries before this index.</summary>
    /// <returns>The first index that is left.</returns>
    public long DeleteBefore(long index)
    {
        while (_files.Count > FilesKept && _files[1].FirstIndex <= index)
        {
            _files[0].Delete();
            _files.RemoveAt(0);
        }

        return _files[0].FirstIndex;
    }

    /// <summary>Deletes all files but the last one. If this is interrupted, the oldest ones are left.</summary>
    public void DeleteOlder()
    {
        for (int i = _files.Count - 2; i >= 0; i--)
        {
            _files[i].Delete();
            _files.RemoveAt(i);
        }

        DurableFile.SyncFolder(folder);
    }

    /// <summary>Closes the files. Entries whose content is only there can no longer be read.</summary>
    public void Dispose() => _files.ForEach(file => file.Dispose());
}
