using System.Runtime.InteropServices;
using System.Text;
using JobNode.Settings;

namespace JobNode.Storage;

/// <summary>A file's owner and type, which .NET can neither read nor change.</summary>
internal readonly partial record struct UnixFile(uint User, uint Group, ushort Mode)
{
    /// <summary>Enumerates a whole tree without following symlinks.</summary>
    private static readonly EnumerationOptions Recursive = new()
    {
        RecurseSubdirectories = true,
        AttributesToSkip = FileAttributes.ReparsePoint,
    };

    /// <summary>Whether this is a regular file rather than a directory, pipe or device.</summary>
    public bool IsRegular => (Mode & 0xF000) == 0x8000;

    private bool IsDirectory => (Mode & 0xF000) == 0x4000;

    /// <summary>The owner's user name, or the UID if there is none.</summary>
    private string UserName
    {
        get
        {
            string number = $"{User}";
            return File.ReadLines("/etc/passwd").Select(line => line.Split(':'))
                .FirstOrDefault(fields => fields.ElementAtOrDefault(2) == number)?[0] ?? number;
        }
    }

    /// <summary>Follows symlinks.</summary>
    public static UnixFile Of(string path) => Stat(path) is { } stat
        ? new(BitConverter.ToUInt32(stat, 20), BitConverter.ToUInt32(stat, 24), BitConverter.ToUInt16(stat, 28))
        : throw new IOException($"cannot determine the owner of {path} (error {Marshal.GetLastPInvokeError()})");

    /// <returns>Zeros if there is no such file, or it is out of reach.</returns>
    public static (ushort Mode, long Size) ModeAndSizeOf(byte[] path, bool followsLinks) =>
        Stat(path, followsLinks) is { } stat ? (BitConverter.ToUInt16(stat, 28), BitConverter.ToInt64(stat, 40)) : default;

    /// <summary>
    /// Returns a string that changes whenever a file is modified or replaced, even if its mtime is preserved. Follows symlinks,
    /// because Kubernetes and Nix update files by swapping them.
    /// </summary>
    public static string FingerprintOf(string path) => Stat(path) is { } stat
        ? Convert.ToHexString([.. stat[32..48], .. stat[96..128], .. stat[136..144]]) // inode, size, ctime, mtime, device
        : "";

    /// <summary>Checks that this process can use a data directory and everything in it.</summary>
    /// <exception cref="IOException">It cannot. The message gives the remedy.</exception>
    public static void RequireUsable(string directory)
    {
        RequireAccess(directory);
        foreach (string path in EnumerateEntries(directory))
        {
            RequireAccess(directory, path);
            if (Of(path) is { IsRegular: false, IsDirectory: false })
            {
                throw new IOException($"{path} is not a regular file. Move it out of the way, or choose another --data-dir.");
            }
        }
    }

    /// <exception cref="IOException">This process lacks read or write permission.</exception>
    public static void RequireAccess(string directory, string? file = null)
    {
        string path = file ?? directory;
        const int ReadAndWrite = 6;
        const int Denied = 13;
        if (CheckAccess(path, ReadAndWrite) == 0 || Marshal.GetLastPInvokeError() != Denied)
        {
            return;
        }

        string owner = Of(path).UserName;
        string self = Of("/proc/self").UserName;
        throw new IOException(owner == self
            ? $"jobnode runs as {self}, who cannot read and write {path}. Run: chmod -R u+rwX {InputParser.ShellQuote(directory)}"
            : $"{path} belongs to {owner}, but jobnode is running as {self}. Run it as {owner} or, if {self} is the right user, "
                + $"change the owner: chown -R {self} {InputParser.ShellQuote(directory)}");
    }

    /// <summary>Transfers the root-owned entries of a data directory, and the directory itself, to this file's owner.</summary>
    public void ChownTree(string directory)
    {
        foreach (string path in EnumerateEntries(directory).Prepend(directory).Where(path => Of(path).User == 0))
        {
            _ = ChangeOwner(path, User, Group);
        }
    }

    /// <summary>Skips ext4's lost+found, which only root can read.</summary>
    private static IEnumerable<string> EnumerateEntries(string directory) =>
        Directory.EnumerateFileSystemEntries(directory, "*", Recursive).Where(path => Path.GetFileName(path) != "lost+found");

    private static byte[]? Stat(string path) => Stat(Encoding.UTF8.GetBytes(path), followsLinks: true);

    /// <summary>Returns <c>struct statx</c>, which has the same layout on every architecture, or null on failure.</summary>
    private static byte[]? Stat(byte[] path, bool followsLinks)
    {
        const int AtFdCwd = -100;
        const int NoFollow = 0x100;
        const uint StatxBasicStats = 0x7ff;
        byte[] stat = new byte[256];
        return Statx(AtFdCwd, [.. path, 0], followsLinks ? 0 : NoFollow, StatxBasicStats, stat) == 0 ? stat : null;
    }

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true)]
    private static partial int Statx(int directory, ReadOnlySpan<byte> path, int flags, uint wanted, byte[] stat);

    [LibraryImport("libc", EntryPoint = "access", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int CheckAccess(string path, int mode);

    [LibraryImport("libc", EntryPoint = "lchown", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int ChangeOwner(string path, uint user, uint group);
}
