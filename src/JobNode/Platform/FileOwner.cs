using System.Runtime.InteropServices;
using JobNode.Client.Platform;
using JobNode.Platform.Posix;

namespace JobNode.Platform;

/// <summary>
/// A file's user and group. A data directory that root has touched may be unusable for the service's account. On Windows, files
/// inherit their directory's permissions instead, so there is nothing to check or to transfer.
/// </summary>
internal readonly record struct FileOwner(uint User, uint Group)
{
    /// <summary>Enumerates a whole tree without following symlinks.</summary>
    private static readonly EnumerationOptions Recursive = new()
    {
        RecurseSubdirectories = true,
        AttributesToSkip = FileAttributes.ReparsePoint,
    };

    /// <summary>Follows symlinks.</summary>
    public static FileOwner Of(string path) => FileSystem.Current.Stat(path) is { Type: not FileType.Unknown } status
        ? status.Owner
        : throw new IOException($"cannot determine the owner of {path}");

    /// <summary>If this is <see cref="StateFolders.Machine"/> and is missing, creates it for the service's user.</summary>
    public static void PrepareStateFolder(StateFolders folders, string folder)
    {
        const UnixFileMode Searchable = UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute;
        if (!OperatingSystem.IsWindows() && folder == folders.Machine && !Directory.Exists(folder))
        {
            Directory.CreateDirectory(folder).UnixFileMode = StateFolders.PublicFile | Searchable;
            Of(FullPaths.NearestExisting(StateFolders.UsualServiceData)).ChownTree(folder);
        }
    }

    /// <summary>Checks that this process can use a data directory and everything in it.</summary>
    /// <exception cref="IOException">It cannot. The message gives the remedy.</exception>
    public static void RequireUsable(string directory)
    {
        RequireAccess(directory);
        foreach (string path in EnumerateEntries(directory))
        {
            RequireAccess(directory, path);
            if (FileSystem.Current.Stat(path).Type is not (FileType.Regular or FileType.Directory or FileType.Unknown))
            {
                throw new IOException($"{path} is not a regular file. Move it out of the way, or choose another --data-dir.");
            }
        }
    }

    /// <exception cref="IOException">This process lacks read or write permission.</exception>
    public static void RequireAccess(string directory, string? file = null)
    {
        const int ReadAndWrite = 6;
        string path = file ?? directory;
        if (OperatingSystem.IsWindows())
        {
            return;
        }

        bool isDenied = Libc.Access(path, ReadAndWrite) != 0 && Marshal.GetLastPInvokeError() == Libc.AccessDenied;
        if (!isDenied)
        {
            return;
        }

        string owner = UserFiles.NameOf(Of(path).User);
        string self = UserFiles.NameOf(UserFiles.CurrentUser);
        if (owner == self)
        {
            throw new IOException(
                $"jobnode runs as {self}, who cannot read and write {path}. Run: chmod -R u+rwX {Shell.Quote(directory)}");
        }

        throw new IOException(
            $"{path} belongs to {owner}, but jobnode is running as {self}. Run it as {owner} or, if {self} is the right user, "
            + $"change the owner: chown -R {self} {Shell.Quote(directory)}");
    }

    /// <summary>Transfers the root-owned entries of a data directory, and the directory itself, to this owner.</summary>
    public void ChownTree(string directory)
    {
        if (!OperatingSystem.IsWindows())
        {
            foreach (string path in EnumerateEntries(directory).Prepend(directory).Where(path => Of(path).User == 0))
            {
                _ = Libc.ChangeOwner(path, User, Group);
            }
        }
    }

    /// <summary>Skips ext4's lost+found, which only root can read.</summary>
    private static IEnumerable<string> EnumerateEntries(string directory) =>
        Directory.EnumerateFileSystemEntries(directory, "*", Recursive).Where(path => Path.GetFileName(path) != "lost+found");
}
