using System.Text;
using JobNode.Platform.Posix;
using JobNode.Platform.Windows;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform;

/// <summary>The file operations that .NET lacks, or that differ between systems.</summary>
/// <remarks>
/// A user's paths are bytes, as sha512sum has them, because .NET cannot name a file whose name is not UTF-8. The message of an
/// exception about such a path is only the reason, without the path.
/// </remarks>
internal abstract class FileSystem
{
    public static FileSystem Current { get; } = CreateCurrent();

    /// <summary>Returns the paths that command-line arguments stand for, with forward slashes.</summary>
    /// <exception cref="FileNotFoundException">A pattern matches nothing.</exception>
    public virtual IEnumerable<byte[]> ToPaths(string[] arguments) => arguments.Select(Encoding.UTF8.GetBytes);

    /// <returns>The default value if there is no such file, or it is out of reach.</returns>
    public abstract FileStatus Stat(byte[] path, bool followsLinks = true);

    /// <inheritdoc cref="Stat(byte[], bool)"/>
    public FileStatus Stat(string path) => Stat(Encoding.UTF8.GetBytes(path));

    /// <summary>The status of the file that a standard stream is redirected to. The type of a pipe may be unknown.</summary>
    public virtual FileStatus Stat(StandardStream stream) => Resolve(stream) is { } path ? Stat(path) : default;

    /// <summary>The type is unknown on a system where standard input has no path.</summary>
    public FileStatus StatStandardInput() => Stat("/dev/stdin");

    /// <summary>Returns the absolute path without symbolic links, or null if the path does not lead to a file.</summary>
    public abstract byte[]? Resolve(byte[] path);

    /// <summary>The same for the file that a standard stream is redirected to.</summary>
    public abstract byte[]? Resolve(StandardStream stream);

    /// <summary>
    /// Reports the name and type of each entry of a directory, until the callback returns false. The type may be unknown.
    /// </summary>
    /// <exception cref="IOException">It cannot be read.</exception>
    public virtual void List(byte[] directory, Func<ReadOnlySpan<byte>, FileType, bool> onEntry)
    {
        try
        {
            var all = new EnumerationOptions { AttributesToSkip = FileAttributes.None, IgnoreInaccessible = false };
            var info = new DirectoryInfo(Encoding.UTF8.GetString(directory));
            foreach (FileSystemInfo entry in info.EnumerateFileSystemInfos("*", all))
            {
                if (!onEntry(Encoding.UTF8.GetBytes(entry.Name), TypeOf(entry)))
                {
                    return;
                }
            }
        }
        catch (UnauthorizedAccessException error)
        {
            throw new IOException("Permission denied", error);
        }
    }

    /// <summary>Opens a file without a lock. .NET takes one, and so fails on a file that another program has locked.</summary>
    /// <exception cref="FileNotFoundException">There is no such file.</exception>
    /// <exception cref="UnauthorizedAccessException">This user may not read it.</exception>
    /// <exception cref="IOException">It cannot be opened for another reason.</exception>
    public abstract SafeFileHandle OpenRead(byte[] path);

    /// <summary>Returns a handle that does not close the stream.</summary>
    public abstract SafeFileHandle Open(StandardStream stream);

    /// <summary>Reads at the current position of a file, pipe or device, and waits for data.</summary>
    /// <returns>The number of bytes; 0 only at the end.</returns>
    /// <exception cref="IOException">The read failed.</exception>
    public abstract int Read(SafeFileHandle file, Span<byte> buffer);

    /// <summary>Closes files from <see cref="OpenRead"/> that are still open, and that no other thread uses.</summary>
    public virtual void Close(ReadOnlySpan<SafeFileHandle> files)
    {
        foreach (SafeFileHandle file in files)
        {
            file.Dispose();
        }
    }

    /// <summary>Asks the system to read a part of a file into its cache in one go, if it can do that.</summary>
    public virtual void ReadAhead(SafeFileHandle file, long offset, int length)
    {
    }

    /// <summary>Opens a file for writing. If that creates it, only this user gets access.</summary>
    public abstract FileStream CreatePrivate(string path, FileMode mode);

    /// <summary>Creates a directory that only this user can access, and any missing parents.</summary>
    public abstract void CreatePrivateDirectory(string path);

    /// <summary>Whether other users have no access. File systems such as FAT ignore the permissions of a new file.</summary>
    public abstract bool IsPrivate(FileStream file);

    /// <summary>Creates a new file that others may read, as far as the umask or the directory allows.</summary>
    public abstract FileStream CreatePublic(string path);

    /// <summary>Gives a new file the mode and the group of another, as far as the system has them and allows that.</summary>
    public virtual void CopyMode(string source, FileStream file)
    {
    }

    /// <summary>Renames a file over another one, atomically.</summary>
    public virtual void Replace(string source, string destination) => File.Move(source, destination, overwrite: true);

    /// <summary>Writes a file through all caches to the disk.</summary>
    /// <param name="file">A file, or the result of <see cref="OpenDirectory"/>.</param>
    /// <param name="isDataOnly">Whether the timestamps may be left out.</param>
    /// <returns>The system's error code, or 0.</returns>
    public abstract int Sync(SafeFileHandle file, bool isDataOnly);

    /// <summary>Opens a directory for <see cref="Sync"/>.</summary>
    /// <returns>The handle. On failure it is null, and the system's error code says why.</returns>
    public abstract SafeFileHandle? OpenDirectory(string path, out int error);

    /// <summary>Whether an error code means that this directory neither supports nor needs a sync.</summary>
    public abstract bool IsSyncUnsupported(int error);

    /// <summary>Whether opening a file failed because another process has opened it with <see cref="FileShare.None"/>.</summary>
    public abstract bool IsLocked(Exception error);

    /// <summary>Whether a write or a sync failed because the disk is full, or the user's quota is used up.</summary>
    public abstract bool IsFull(Exception error);

    /// <summary>Returns when a directory was created, in UTC; null if it is missing, or the system does not tell.</summary>
    public virtual DateTime? FindCreationTime(string directory) =>
        Directory.Exists(directory) ? Directory.GetCreationTimeUtc(directory) : null;

    /// <summary>Returns the space that this user has left on a directory's volume.</summary>
    public virtual long GetFreeBytes(string directory) => new DriveInfo(directory).AvailableFreeSpace;

    /// <summary>Returns the size of a directory's volume.</summary>
    public virtual long GetTotalBytes(string directory) => new DriveInfo(directory).TotalSize;

    /// <summary>.NET does not tell pipes and devices from regular files.</summary>
    protected virtual FileType TypeOf(FileSystemInfo entry) => FileType.Unknown;

    private static FileSystem CreateCurrent()
    {
        if (OperatingSystem.IsWindows())
        {
            return new WindowsFileSystem();
        }

        return OperatingSystem.IsMacOS() ? new MacFileSystem() : new LinuxFileSystem();
    }
}
