using JobNode.Platform;

namespace JobNode.Storage;

/// <summary>
/// The identity of a file that this process holds open. Writes to such a file still succeed after it is deleted or replaced, but
/// no restart would find them.
/// </summary>
internal sealed class OpenFile(string path)
{
    private readonly FileStatus _opened = FileSystem.Current.Stat(path);

    public string Path => path;

    /// <summary>Whether the path still leads to this file, and nobody has truncated it to less than this size.</summary>
    public bool IsInPlace(long minSize = 0)
    {
        if (_opened.Type == FileType.Unknown)
        {
            // The system does not tell, as in a sandbox that forbids statx.
            return true;
        }

        FileStatus now = FileSystem.Current.Stat(path);
        return now.Type == _opened.Type && now.Device == _opened.Device && now.Inode == _opened.Inode && now.Size >= minSize;
    }
}
