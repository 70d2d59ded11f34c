using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Windows;

/// <summary>The Windows functions that .NET does not expose.</summary>
[SupportedOSPlatform("windows")]
internal static unsafe partial class Win32
{
    public const int InvalidFunction = 1;
    public const int AccessDenied = 5;
    public const int SharingViolation = 32;
    public const int HandleDiskFull = 39;
    public const int NotSupported = 50;
    public const int BrokenPipe = 109;
    public const int DiskFull = 112;

    /// <summary>What a write gets once a pipe's reader has closed it.</summary>
    public const int NoData = 232;

    public const int DiskFile = 1;
    public const int PipeFile = 3;

    /// <summary>Allows opening a directory.</summary>
    public const int BackupSemantics = 0x0200_0000;

    private const string Name = "kernel32";

    /// <summary>Returns the error code in the <c>HRESULT</c> of an exception.</summary>
    public static int CodeOf(Exception error) => error.HResult & 0xFFFF;

    [LibraryImport(Name, EntryPoint = "CreateFileW", SetLastError = true, StringMarshalling = StringMarshalling.Utf16)]
    public static partial SafeFileHandle CreateFile(
        string path, uint access, FileShare share, nint security, FileMode mode, int flags, nint template);

    [LibraryImport(Name, SetLastError = true)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool ReadFile(SafeFileHandle file, Span<byte> buffer, int count, out int read, nint overlapped);

    [LibraryImport(Name, SetLastError = true)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool PeekNamedPipe(SafeFileHandle pipe, nint buffer, int size, nint read, nint available, nint left);

    [LibraryImport(Name, SetLastError = true)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool WriteFile(
        SafeFileHandle file, ReadOnlySpan<byte> buffer, int count, out int written, nint overlapped);

    [LibraryImport(Name, SetLastError = true)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool FlushFileBuffers(SafeFileHandle file);

    [LibraryImport(Name)]
    public static partial int GetFileType(SafeFileHandle file);

    [LibraryImport(Name)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool GetFileInformationByHandle(SafeFileHandle file, Span<byte> information);

    [LibraryImport(Name, EntryPoint = "GetFinalPathNameByHandleW")]
    public static partial int GetFinalPathNameByHandle(SafeFileHandle file, char* path, int capacity, int flags);

    [LibraryImport(Name, EntryPoint = "GetDiskFreeSpaceExW", SetLastError = true, StringMarshalling = StringMarshalling.Utf16)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool GetDiskFreeSpace(string directory, out long available, out long total, out long free);

    [LibraryImport(Name)]
    public static partial nint GetStdHandle(int stream);

    [LibraryImport(Name)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool GetConsoleMode(SafeFileHandle console, out int mode);

    [LibraryImport(Name)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool SetConsoleMode(SafeFileHandle console, int mode);

    [LibraryImport(Name)]
    public static partial int GetConsoleOutputCP();

    [LibraryImport(Name, EntryPoint = "WriteConsoleW", SetLastError = true)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool WriteConsole(SafeFileHandle console, char* text, int count, out int written, nint reserved);

    [LibraryImport(Name)]
    public static partial nint GetCurrentThread();

    [LibraryImport(Name, SetLastError = true)]
    public static partial nuint SetThreadAffinityMask(nint thread, nuint mask);

    [LibraryImport(Name, SetLastError = true)]
    [return: MarshalAs(UnmanagedType.Bool)]
    public static partial bool VirtualProtect(void* address, nuint bytes, int protection, out int previous);

    [LibraryImport("ntdll")]
    public static partial int NtQueryInformationFile(
        SafeFileHandle file, Span<nint> status, Span<int> information, int bytes, int informationClass);

    [LibraryImport("ws2_32", EntryPoint = "WSAPoll")]
    public static partial int Poll(Span<nint> request, int count, int timeoutMs);
}
