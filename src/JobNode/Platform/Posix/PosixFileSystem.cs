using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Posix;

/// <summary>What Linux and macOS have in common.</summary>
/// <remarks>Only Linux runs the tests, so the two share as much code as they can.</remarks>
[UnsupportedOSPlatform("windows")]
internal abstract unsafe class PosixFileSystem : FileSystem
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode ReadableByOthers = UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    public override byte[]? Resolve(byte[] path)
    {
        const int MaxPathBytes = 4096;
        byte* resolved = stackalloc byte[MaxPathBytes];
        if (Libc.RealPath([.. path, 0], resolved) is null)
        {
            return null;
        }

        return MemoryMarshal.CreateReadOnlySpanFromNullTerminated(resolved).ToArray();
    }

    public override SafeFileHandle OpenRead(byte[] path) => TryOpen(path, out int error) ?? throw error switch
    {
        Libc.NoSuchFile or Libc.NotADirectory => new FileNotFoundException(Marshal.GetPInvokeErrorMessage(error)),
        Libc.AccessDenied => new UnauthorizedAccessException(Marshal.GetPInvokeErrorMessage(error)),
        _ => new IOException(Marshal.GetPInvokeErrorMessage(error)),
    };

    public override SafeFileHandle Open(StandardStream stream) => new((int)stream, ownsHandle: false);

    public override int Read(SafeFileHandle file, Span<byte> buffer)
    {
        while (true)
        {
            nint read = Libc.Read(file, buffer, buffer.Length);
            if (read >= 0)
            {
                return (int)read;
            }

            int error = Marshal.GetLastPInvokeError();
            if (error == Libc.WouldBlock)
            {
                // An inherited pipe or terminal may be non-blocking.
                Libc.Poll(file, Libc.PollIn, Timeout.Infinite);
            }
            else if (error != Libc.Interrupted)
            {
                throw new IOException(Marshal.GetPInvokeErrorMessage(error));
            }
        }
    }

    public override FileStream CreatePrivate(string path, FileMode mode) => Create(path, mode, Private);

    public override FileStream CreatePublic(string path) => Create(path, FileMode.CreateNew, Private | ReadableByOthers);

    public override void CreatePrivateDirectory(string path) =>
        Directory.CreateDirectory(path, Private | UnixFileMode.UserExecute);

    public override bool IsPrivate(FileStream file) =>
        (File.GetUnixFileMode(file.SafeFileHandle) & ReadableByOthers) == UnixFileMode.None;

    public override void CopyMode(string source, FileStream file)
    {
        const uint SameUser = uint.MaxValue;
        const UnixFileMode Special = UnixFileMode.SetUser | UnixFileMode.SetGroup | UnixFileMode.StickyBit;
        const UnixFileMode Group = UnixFileMode.GroupRead | UnixFileMode.GroupWrite | UnixFileMode.GroupExecute;
        try
        {
            UnixFileMode mode = File.GetUnixFileMode(source) & ~Special;

            // This fails unless the user is in that group. The user's own group must not get its permissions.
            bool hasGroup = Libc.ChangeOwner(file.SafeFileHandle, SameUser, FileOwner.Of(source).Group) == 0;
            File.SetUnixFileMode(file.SafeFileHandle, hasGroup ? mode : mode & ~Group);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // File systems such as FAT have no modes. The file is worth more than its mode.
        }
    }

    public override int Sync(SafeFileHandle file, bool isDataOnly)
    {
        while (!TrySync(file, isDataOnly))
        {
            int error = Marshal.GetLastPInvokeError();
            if (error != Libc.Interrupted)
            {
                return error;
            }
        }

        return 0;
    }

    public override SafeFileHandle? OpenDirectory(string path, out int error) => TryOpen(Encoding.UTF8.GetBytes(path), out error);

    /// <summary>This is how some network file systems answer.</summary>
    public override bool IsSyncUnsupported(int error) => error == Libc.InvalidArgument;

    public override bool IsLocked(Exception error) => error.HResult == Libc.WouldBlock;

    public override bool IsFull(Exception error) => error.HResult == Libc.NoSpace || error.HResult == Libc.QuotaExceeded;

    /// <returns>Whether the sync succeeded. If not, errno has the reason.</returns>
    protected abstract bool TrySync(SafeFileHandle file, bool isDataOnly);

    protected static FileType TypeOf(ushort mode) => (FileType)(mode >> 12);

    /// <summary>Converts seconds, followed by 32 bits of nanoseconds, to nanoseconds.</summary>
    protected static long ReadTime(ReadOnlySpan<byte> time) =>
        (BitConverter.ToInt64(time) * 1_000_000_000) + BitConverter.ToUInt32(time[sizeof(long)..]);

    private static SafeFileHandle? TryOpen(byte[] path, out int error)
    {
        int descriptor = Libc.Open([.. path, 0], Libc.ReadOnlyCloseOnExec);
        error = Marshal.GetLastPInvokeError();
        return descriptor < 0 ? null : new SafeFileHandle(descriptor, ownsHandle: true);
    }

    private static FileStream Create(string path, FileMode mode, UnixFileMode permissions) => new(
        path,
        new FileStreamOptions { Mode = mode, Access = FileAccess.Write, BufferSize = 1 << 16, UnixCreateMode = permissions });
}
