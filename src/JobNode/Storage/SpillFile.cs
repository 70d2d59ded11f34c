namespace JobNode.Storage;

/// <summary>
/// A stack of a snapshot's pages that were written before their turn. It shrinks as they are moved, so the snapshot and its
/// spill files never take more space than the snapshot will.
/// </summary>
/// <param name="directory">The directory of the snapshots. The file is created there with the first page.</param>
/// <param name="guard">Throws if the disk is too full for another page.</param>
internal sealed class SpillFile(string directory, Action? guard) : IDisposable
{
    private readonly Stack<long> _pageStarts = [];
    private FileStream? _file;

    public bool IsEmpty => _pageStarts.Count == 0;

    /// <returns>False if the disk is full or takes no new file, which must not prevent a backup.</returns>
    public bool TryPush(Action<Stream> writePage)
    {
        try
        {
            guard?.Invoke();
            _file ??= File.Create(SnapshotFile.NewTempPath(directory), bufferSize: 0, FileOptions.DeleteOnClose);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false;
        }

        _pageStarts.Push(_file.Position);
        writePage(_file);
        return true;
    }

    public void PopTo(Stream destination)
    {
        long start = _pageStarts.Pop();
        _file!.Position = start;
        _file.CopyTo(destination);
        _file.SetLength(start);
    }

    public void Dispose() => _file?.Dispose();
}
