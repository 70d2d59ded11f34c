using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Security.AccessControl;
using System.Security.Principal;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Windows;

[SupportedOSPlatform("windows")]
internal sealed unsafe class WindowsFileSystem : FileSystem
{
    /// <summary>Windows cannot delete or rename an open file unless it was opened with this.</summary>
    private const FileShare ShareAll = FileShare.ReadWrite | FileShare.Delete;
    private const string DevicePrefix = @"\\.\";

    /// <summary>With this prefix, a path may be longer than 260 characters.</summary>
    private const string LongPrefix = @"\\?\";
    private const string LongUncPrefix = @"\\?\UNC\";

    private static SecurityIdentifier User => WindowsIdentity.GetCurrent().User!;

    public override IEnumerable<byte[]> ToPaths(string[] arguments) => base.ToPaths([.. arguments.SelectMany(Wildcards.Expand)]);

    public override FileStatus Stat(byte[] path, bool followsLinks = true)
    {
        string? name = ToFullPath(path);
        if (name?.StartsWith(DevicePrefix, StringComparison.Ordinal) == true)
        {
            // Opening a pipe to look at it would use up its connection.
            return default(FileStatus) with { Type = FileType.Pipe };
        }

        if (name is not null && !followsLinks && TypeOf(new FileInfo(name)) == FileType.Link)
        {
            return default(FileStatus) with { Type = FileType.Link };
        }

        // This is a BY_HANDLE_FILE_INFORMATION. A replaced file may inherit the creation time, but not the index.
        Span<byte> info = stackalloc byte[52];
        using SafeFileHandle? file = TryOpen(name, access: 0);
        if (file is null || !Win32.GetFileInformationByHandle(file, info))
        {
            return default;
        }

        bool isDirectory = (BitConverter.ToInt32(info) & (int)FileAttributes.Directory) != 0;
        return new FileStatus(
            isDirectory ? FileType.Directory : FileType.Regular,
            Size: (long)ReadHighAndLow(info[32..]),
            Owner: default,
            Device: BitConverter.ToUInt32(info[28..]),
            Inode: ReadHighAndLow(info[44..]),
            ModifiedAt: BitConverter.ToInt64(info[20..]),
            ChangedAt: BitConverter.ToInt64(info[4..]));

        static ulong ReadHighAndLow(ReadOnlySpan<byte> halves) => ulong.RotateLeft(BitConverter.ToUInt64(halves), 32);
    }

    public override byte[]? Resolve(byte[] path)
    {
        string? name = ToFullPath(path);
        using SafeFileHandle? file = TryOpen(name, access: 0);

        // Some virtual drives cannot name their files.
        return file is null ? null : ToBytes(FindPath(file) ?? name!);
    }

    public override byte[]? Resolve(StandardStream stream)
    {
        using SafeFileHandle file = Open(stream);
        return Win32.GetFileType(file) == Win32.DiskFile && FindPath(file) is { } path ? ToBytes(path) : null;
    }

    public override void List(byte[] directory, Func<ReadOnlySpan<byte>, FileType, bool> onEntry) =>
        base.List(RequireExactName(directory), onEntry);

    public override SafeFileHandle OpenRead(byte[] path)
    {
        const uint GenericRead = 0x8000_0000;
        const int FileNotFound = 2;
        const int PathNotFound = 3;
        const int InvalidName = 123;
        string? name = ToFullPath(RequireExactName(path));
        if (TryOpen(name, GenericRead) is { } file)
        {
            return file;
        }

        int error = name is null ? FileNotFound : Marshal.GetLastPInvokeError();
        throw error switch
        {
            FileNotFound or PathNotFound or InvalidName => new FileNotFoundException(Describe(error)),
            Win32.AccessDenied => new UnauthorizedAccessException(Describe(error)),
            _ => new IOException(Describe(error)),
        };
    }

    /// <summary>The handles of the standard streams are numbered -10, -11 and -12.</summary>
    public override SafeFileHandle Open(StandardStream stream) => new(Win32.GetStdHandle(-10 - (int)stream), ownsHandle: false);

    public override int Read(SafeFileHandle file, Span<byte> buffer)
    {
        while (Win32.ReadFile(file, buffer, buffer.Length, out int read, overlapped: 0))
        {
            // While a pipe is open, an empty read is only an empty write. Nothing else can be peeked at.
            if (read > 0 || !Win32.PeekNamedPipe(file, 0, 0, 0, 0, 0))
            {
                return read;
            }
        }

        int error = Marshal.GetLastPInvokeError();
        if (error != Win32.BrokenPipe)
        {
            throw new IOException(Describe(error));
        }

        return 0;
    }

    public override FileStream CreatePrivate(string path, FileMode mode)
    {
        var security = new FileSecurity();
        RestrictToUser(security, InheritanceFlags.None);
        return new FileInfo(path).Create(
            mode,
            FileSystemRights.Write | FileSystemRights.ReadPermissions | FileSystemRights.Synchronize,
            FileShare.Read,
            bufferSize: 1 << 16,
            FileOptions.None,
            security);
    }

    public override FileStream CreatePublic(string path) => new(path, FileMode.CreateNew, FileAccess.Write);

    public override void CreatePrivateDirectory(string path)
    {
        var security = new DirectorySecurity();
        RestrictToUser(security, InheritanceFlags.ContainerInherit | InheritanceFlags.ObjectInherit);
        Directory.CreateDirectory(Path.GetDirectoryName(path) ?? path);
        security.CreateDirectory(path);
    }

    /// <summary>The system and its administrators can read any file anyway, like root.</summary>
    public override bool IsPrivate(FileStream file) => file.GetAccessControl()
        .GetAccessRules(includeExplicit: true, includeInherited: true, typeof(SecurityIdentifier))
        .Cast<FileSystemAccessRule>()
        .Where(rule => rule.AccessControlType == AccessControlType.Allow)
        .Select(rule => (SecurityIdentifier)rule.IdentityReference)
        .All(id => id == User || id.IsWellKnown(WellKnownSidType.LocalSystemSid)
            || id.IsWellKnown(WellKnownSidType.BuiltinAdministratorsSid));

    /// <summary>A file cannot be replaced while it is open, and virus scanners open every new one for a moment.</summary>
    public override void Replace(string source, string destination)
    {
        const int MaxAttempts = 100;
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                base.Replace(source, destination);
                return;
            }
            catch (Exception error)
                when (attempt < MaxAttempts && Win32.CodeOf(error) is Win32.AccessDenied or Win32.SharingViolation)
            {
                Thread.Sleep(20);
            }
        }
    }

    public override int Sync(SafeFileHandle file, bool isDataOnly) =>
        Win32.FlushFileBuffers(file) ? 0 : Marshal.GetLastPInvokeError();

    public override SafeFileHandle? OpenDirectory(string path, out int error)
    {
        const uint GenericWrite = 0x4000_0000;
        SafeFileHandle? directory = TryOpen(Path.GetFullPath(path), GenericWrite);
        error = Marshal.GetLastPInvokeError();
        return directory;
    }

    /// <summary>A sync needs write access, which users lack even for some directories that they can add to.</summary>
    public override bool IsSyncUnsupported(int error) =>
        error is Win32.InvalidFunction or Win32.NotSupported or Win32.AccessDenied;

    public override bool IsLocked(Exception error) => Win32.CodeOf(error) == Win32.SharingViolation;

    public override bool IsFull(Exception error) => Win32.CodeOf(error) is Win32.DiskFull or Win32.HandleDiskFull;

    public override long GetFreeBytes(string directory) => MeasureVolume(directory).Free;

    public override long GetTotalBytes(string directory) => MeasureVolume(directory).Total;

    /// <summary><see cref="DriveInfo"/> accepts neither relative paths nor network shares.</summary>
    private static (long Free, long Total) MeasureVolume(string directory)
    {
        string path = Path.GetFullPath(directory).TrimEnd('\\') + '\\';
        return Win32.GetDiskFreeSpace(path, out long available, out long total, out _)
            ? (available, total)
            : throw new IOException($"{directory}: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    /// <summary>Not every reparse point is a link: OneDrive's files are ordinary ones.</summary>
    protected override FileType TypeOf(FileSystemInfo entry) => entry.Attributes switch
    {
        (FileAttributes)(-1) => FileType.Unknown,
        var attributes when attributes.HasFlag(FileAttributes.ReparsePoint) && entry.LinkTarget is not null => FileType.Link,
        var attributes when attributes.HasFlag(FileAttributes.Directory) => FileType.Directory,
        _ => FileType.Regular,
    };

    /// <summary>Windows would drop the dot of "a." and read "a" instead. WSL and Git can create such names.</summary>
    private static byte[] RequireExactName(byte[] path)
    {
        string[] names = Encoding.UTF8.GetString(path).Split('/', '\\');
        if (names.Any(name => name is [.., '.' or ' '] && name != "." && name != ".."))
        {
            throw new IOException("Windows cannot open a name that ends with a dot or a space");
        }

        return path;
    }

    private static string? ToFullPath(byte[] path)
    {
        string name = Encoding.UTF8.GetString(path);
        return string.IsNullOrWhiteSpace(name) ? null : Path.GetFullPath(name);
    }

    private static byte[] ToBytes(string path) => Encoding.UTF8.GetBytes(path.Replace('\\', '/'));

    private static string Describe(int error) => Marshal.GetPInvokeErrorMessage(error).TrimEnd().TrimEnd('.');

    /// <returns>The handle, or null on failure, with the reason in <see cref="Marshal.GetLastPInvokeError"/>.</returns>
    private static SafeFileHandle? TryOpen(string? fullPath, uint access)
    {
        string? name = fullPath switch
        {
            null or ['\\', '\\', '.' or '?', '\\', ..] => fullPath,
            ['\\', '\\', ..] => LongUncPrefix + fullPath[2..],
            _ => LongPrefix + fullPath,
        };
        if (name is null)
        {
            return null;
        }

        SafeFileHandle file = Win32.CreateFile(name, access, ShareAll, 0, FileMode.Open, Win32.BackupSemantics, 0);
        return file.IsInvalid ? null : file;
    }

    private static string? FindPath(SafeFileHandle file)
    {
        char[] buffer = new char[Win32.GetFinalPathNameByHandle(file, null, 0, 0) + 1];
        fixed (char* first = buffer)
        {
            int length = Win32.GetFinalPathNameByHandle(file, first, buffer.Length, 0);
            string path = new(buffer, 0, length < buffer.Length ? length : 0);
            if (path.StartsWith(LongUncPrefix, StringComparison.Ordinal))
            {
                return $@"\\{path[LongUncPrefix.Length..]}";
            }

            return path.StartsWith(LongPrefix, StringComparison.Ordinal) ? path[LongPrefix.Length..] : null;
        }
    }

    /// <summary>Replaces the permissions that would be inherited.</summary>
    private static void RestrictToUser(FileSystemSecurity security, InheritanceFlags inheritance)
    {
        security.SetAccessRuleProtection(isProtected: true, preserveInheritance: false);
        security.AddAccessRule(new FileSystemAccessRule(
            User, FileSystemRights.FullControl, inheritance, PropagationFlags.None, AccessControlType.Allow));
    }
}
