using System.Runtime.InteropServices;
using JobNode.Settings;

namespace JobNode.Storage;

/// <summary>The owner and kind of a file, which .NET can neither read nor change.</summary>
internal readonly partial record struct UnixFile(uint User, uint Group, ushort Mode)
{
    /// <summary>Everything in a directory, without following links.</summary>
    private static readonly EnumerationOptions Recursive = new()
    {
        RecurseSubdirectories = true,
        AttributesToSkip = FileAttributes.ReparsePoint,
    };

    /// <summary>Whether this is a regular file, and not a directory, pipe or device.</summary>
    public bool IsRegular => (Mode & 0xF000) == 0x8000;

    private bool IsDirectory => (Mode & 0xF000) == 0x4000;

    /// <summary>The name of the owner, or its number if it has none.</summary>
    private string UserName
    {
        get
        {
            string number = $"{User}";
            return File.ReadLines("/etc/passwd").Select(line => line.Split(':'))
                .FirstOrDefault(fields => fields.ElementAtOrDefault(2) == number)?[0] ?? number;
        }
    }

    /// <summary>Follows links.</summary>
    public static UnixFile Of(string path) => Stat(path) is { } stat
        ? new(BitConverter.ToUInt32(stat, 20), BitConverter.ToUInt32(stat, 24), BitConverter.ToUInt16(stat, 28))
        : throw new IOException($"cannot read who owns {path} (error {Marshal.GetLastPInvokeError()})");

    /// <summary>Returns a text that differs once a file was changed or replaced, even if it has the same time as before. Follows
    /// links, because Kubernetes and Nix replace those.</summary>
    public static string FingerprintOf(string path) => Stat(path) is { } stat
        ? Convert.ToHexString([.. stat[32..48], .. stat[96..128], .. stat[136..144]]) // inode, size, ctime, mtime, device
        : "";

    /// <summary>Checks that this process can use a data directory and everything in it.</summary>
    /// <exception cref="IOException">It cannot. The message says how to mend that.</exception>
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

    /// <exception cref="IOException">This process may not use the directory, or a file in it.</exception>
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
            ? $"{self}, who runs jobnode, may not read and write {path}. Run: chmod -R u+rwX {InputParser.ShellQuote(directory)}"
            : $"{path} belongs to {owner}, but jobnode is running as {self}. Run it as {owner} or, if {self} is the right user, "
                + $"give it the files: chown -R {self} {InputParser.ShellQuote(directory)}");
    }

    /// <summary>Gives a data directory, and what root has written there, to the owner of this file.</summary>
    public void ChownTree(string directory)
    {
        foreach (string path in EnumerateEntries(directory).Prepend(directory).Where(path => Of(path).User == 0))
        {
            _ = ChangeOwner(path, User, Group);
        }
    }

    /// <summary>Leaves out a directory of ext4 that only root can read.</summary>
    private static IEnumerable<string> EnumerateEntries(string directory) =>
        Directory.EnumerateFileSystemEntries(directory, "*", Recursive).Where(path => Path.GetFileName(path) != "lost+found");

    /// <summary>Returns <c>struct statx</c>, which is the same on every processor, or null if there is no such file.</summary>
    private static byte[]? Stat(string path)
    {
        const int AtFdCwd = -100;
        const uint StatxBasicStats = 0x7ff;
        byte[] stat = new byte[256];
        return Statx(AtFdCwd, path, 0, StatxBasicStats, stat) == 0 ? stat : null;
    }

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Statx(int directory, string path, int flags, uint wanted, byte[] stat);

    [LibraryImport("libc", EntryPoint = "access", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int CheckAccess(string path, int mode);

    [LibraryImport("libc", EntryPoint = "lchown", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int ChangeOwner(string path, uint user, uint group);
}
