namespace JobNode.Platform;

/// <summary>The values of <c>d_type</c>, which are the top four bits of a file's mode. Other values are devices.</summary>
internal enum FileType
{
    Unknown = 0,
    Pipe = 1,
    Directory = 4,
    Regular = 8,
    Link = 10,
}

/// <summary>
/// What the system knows about a file; the default value if there is none. It changes whenever the file is modified or replaced,
/// even if its modification time is preserved.
/// </summary>
internal readonly record struct FileStatus(
    FileType Type, long Size, FileOwner Owner, ulong Device, ulong Inode, long ModifiedAt, long ChangedAt)
{
    public bool IsSameRegularFile(FileStatus other) =>
        Type == FileType.Regular && other.Type == Type && other.Device == Device && other.Inode == Inode;
}
