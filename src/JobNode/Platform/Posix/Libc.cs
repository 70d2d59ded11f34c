using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Posix;

/// <summary>The C library's functions that Linux and macOS share. A path in bytes must end with a zero.</summary>
internal static unsafe partial class Libc
{
    public const string Name = "libc";

    /// <summary>
    /// The library of the functions that only macOS has. The linker on Linux resolves all that are in <see cref="Name"/>.
    /// </summary>
    public const string MacName = "/usr/lib/libSystem.B.dylib";

    public const int NoSuchFile = 2;
    public const int Interrupted = 4;
    public const int AccessDenied = 13;
    public const int NotADirectory = 20;
    public const int InvalidArgument = 22;
    public const int NoSpace = 28;

    public const short PollIn = 1;
    public const short PollOut = 4;
    public const short PollError = 8;
    public const short PollHangUp = 16;

    public static int WouldBlock => OperatingSystem.IsMacOS() ? 35 : 11;

    public static int QuotaExceeded => OperatingSystem.IsMacOS() ? 69 : 122;

    /// <summary>The flags of <c>open</c> for reading.</summary>
    public static int ReadOnlyCloseOnExec => OperatingSystem.IsMacOS() ? 0x100_0000 : 0x8_0000;

    /// <summary>The directory that has an entry for each open file descriptor.</summary>
    public static string Descriptors => OperatingSystem.IsMacOS() ? "/dev/fd" : "/proc/self/fd";

    /// <summary>Waits for the given events on one descriptor. Errors and hangups always end the wait.</summary>
    /// <returns>The events that occurred.</returns>
    public static int Poll(SafeHandle handle, short events, int timeoutMs)
    {
        var request = new PollRequest { Descriptor = (int)handle.DangerousGetHandle(), Events = events };
        return Poll(&request, 1, timeoutMs) > 0 ? request.ReturnedEvents : 0;
    }

    // open and fcntl are variadic. Apple's Arm processors pass further arguments differently, so these take none.
    [LibraryImport(Name, EntryPoint = "open", SetLastError = true)]
    public static partial int Open(ReadOnlySpan<byte> path, int flags);

    [LibraryImport(Name, EntryPoint = "fcntl", SetLastError = true)]
    public static partial int Fcntl(int descriptor, int command);

    [LibraryImport(Name, EntryPoint = "close")]
    public static partial int Close(int descriptor);

    [LibraryImport(Name, EntryPoint = "read", SetLastError = true)]
    public static partial nint Read(SafeFileHandle file, Span<byte> buffer, nint count);

    [LibraryImport(Name, EntryPoint = "write", SetLastError = true)]
    public static partial nint Write(SafeFileHandle file, ReadOnlySpan<byte> buffer, nint count);

    [LibraryImport(Name, EntryPoint = "fsync", SetLastError = true)]
    public static partial int FSync(SafeFileHandle file);

    [LibraryImport(Name, EntryPoint = "realpath")]
    public static partial byte* RealPath(ReadOnlySpan<byte> path, byte* resolved);

    [LibraryImport(Name, EntryPoint = "access", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Access(string path, int mode);

    [LibraryImport(Name, EntryPoint = "lchown", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int ChangeOwner(string path, uint user, uint group);

    [LibraryImport(Name, EntryPoint = "fchown")]
    public static partial int ChangeOwner(SafeFileHandle file, uint user, uint group);

    [LibraryImport(Name, EntryPoint = "umask")]
    public static partial uint Umask(uint mask);

    [LibraryImport(Name, EntryPoint = "setrlimit")]
    public static partial int SetLimit(int resource, ulong* softAndHard);

    [LibraryImport(Name, EntryPoint = "getrlimit")]
    public static partial int GetLimit(int resource, ulong* softAndHard);

    [LibraryImport(Name, EntryPoint = "signal")]
    public static partial nint SetSignalHandler(int signal, nint handler);

    [LibraryImport(Name, EntryPoint = "kill")]
    public static partial int Kill(int process, int signal);

    [LibraryImport(Name, EntryPoint = "mprotect", SetLastError = true)]
    public static partial int Protect(void* address, nuint bytes, int protection);

    [LibraryImport(Name, EntryPoint = "poll")]
    private static partial int Poll(PollRequest* requests, nuint count, int timeoutMs);

    /// <summary><c>struct pollfd</c>.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct PollRequest
    {
        public int Descriptor;
        public short Events;
        public short ReturnedEvents;
    }
}
