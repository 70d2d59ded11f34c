using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Posix;

/// <summary>APFS allows only UTF-8 names, so .NET can decode the arguments and list directories.</summary>
[SupportedOSPlatform("macos")]
internal sealed partial class MacFileSystem : PosixFileSystem
{
    public override FileStatus Stat(byte[] path, bool followsLinks = true)
    {
        const int CurrentDirectory = -2;
        const int NoFollow = 0x20;

        // struct stat with 64-bit inodes, which has 144 bytes. On Intel processors, the plain name returns an older layout.
        Span<byte> stat = stackalloc byte[256];
        int flags = followsLinks ? 0 : NoFollow;
        int result = RuntimeInformation.ProcessArchitecture == Architecture.X64
            ? StatOnIntel(CurrentDirectory, [.. path, 0], stat, flags)
            : StatOnArm(CurrentDirectory, [.. path, 0], stat, flags);
        if (result != 0)
        {
            return default;
        }

        return new FileStatus(
            TypeOf(BitConverter.ToUInt16(stat[4..])),
            Size: BitConverter.ToInt64(stat[96..]),
            new FileOwner(BitConverter.ToUInt32(stat[16..]), BitConverter.ToUInt32(stat[20..])),
            Device: BitConverter.ToUInt32(stat),
            Inode: BitConverter.ToUInt64(stat[8..]),
            ModifiedAt: ReadTime(stat[48..]),
            ChangedAt: ReadTime(stat[64..]));
    }

    public override byte[]? Resolve(StandardStream stream)
    {
        // PROC_PIDFDVNODEPATHINFO fills a struct vnode_fdinfowithpath, which ends with the path.
        const int PathInfo = 2;
        const int PathOffset = 176;
        byte[] info = new byte[PathOffset + 1024];
        return GetDescriptorInfo(Environment.ProcessId, (int)stream, PathInfo, info, info.Length) == info.Length
            ? Resolve([.. info.Skip(PathOffset).TakeWhile(value => value != 0)])
            : null;
    }

    /// <summary>fsync leaves the data in the drive's cache, so it is only the fallback for file systems such as SMB.</summary>
    protected override bool TrySync(SafeFileHandle file, bool isDataOnly)
    {
        const int FullFSync = 51;
        const int InappropriateControl = 25;
        const int NotSupported = 45;
        if (Libc.Fcntl((int)file.DangerousGetHandle(), FullFSync) != -1)
        {
            return true;
        }

        bool isUnsupported = Marshal.GetLastPInvokeError() is NotSupported or InappropriateControl or Libc.InvalidArgument;
        return isUnsupported && Libc.FSync(file) == 0;
    }

    [LibraryImport(Libc.MacName, EntryPoint = "fstatat")]
    private static partial int StatOnArm(int directory, ReadOnlySpan<byte> path, Span<byte> stat, int flags);

    [LibraryImport(Libc.MacName, EntryPoint = "fstatat$INODE64")]
    private static partial int StatOnIntel(int directory, ReadOnlySpan<byte> path, Span<byte> stat, int flags);

    [LibraryImport(Libc.MacName, EntryPoint = "proc_pidfdinfo")]
    private static partial int GetDescriptorInfo(int process, int descriptor, int flavor, Span<byte> info, int bytes);
}
