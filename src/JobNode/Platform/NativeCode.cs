using System.Runtime.InteropServices;
using JobNode.Platform.Posix;
using JobNode.Platform.Windows;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform;

/// <summary>Loads machine code that is embedded in the program, without writing it to disk. It is never unloaded.</summary>
internal static unsafe partial class NativeCode
{
    /// <summary>Names the calling convention of x86-64 code on this system, as gcc's <c>-mabi</c> does.</summary>
    public static string X64Abi => OperatingSystem.IsWindows() ? "ms" : "sysv";

    /// <summary>Makes a copy of position-independent code executable.</summary>
    /// <returns>Its address.</returns>
    /// <exception cref="DllNotFoundException">The system does not allow it.</exception>
    public static nint Load(ReadOnlySpan<byte> code)
    {
        const int WindowsReadAndExecute = 0x20;
        const int PosixReadAndExecute = 5;
        var page = (nuint)Environment.SystemPageSize;
        nuint bytes = ((nuint)code.Length + page - 1) / page * page;
        void* copy = NativeMemory.AlignedAlloc(bytes, page);
        code.CopyTo(new Span<byte>(copy, code.Length));
        bool isExecutable = OperatingSystem.IsWindows()
            ? Win32.VirtualProtect(copy, bytes, WindowsReadAndExecute, out _)
            : Libc.Protect(copy, bytes, PosixReadAndExecute) == 0;
        return isExecutable ? (nint)copy : throw new DllNotFoundException(Marshal.GetLastPInvokeErrorMessage());
    }

    /// <summary>Loads a shared library from a memfd. Linux only.</summary>
    /// <returns>Its handle.</returns>
    /// <exception cref="DllNotFoundException">The system does not allow it.</exception>
    public static nint LoadLibrary(string name, ReadOnlySpan<byte> library, long maxFileBytes)
    {
        const uint CloseOnExec = 1;
        const uint Executable = 16;

        // The limit applies to a memfd too. Exceeding it raises SIGXFSZ, which kills a process that does not handle it.
        if (library.Length > maxFileBytes)
        {
            throw new DllNotFoundException($"its {library.Length} bytes exceed the file size limit: see 'ulimit -f'");
        }

        // Hardened systems require MFD_EXEC, but Linux rejects that flag before 6.3.
        int descriptor = CreateMemoryFile(name, CloseOnExec | Executable);
        if (descriptor < 0)
        {
            descriptor = CreateMemoryFile(name, CloseOnExec);
        }

        if (descriptor < 0)
        {
            throw new DllNotFoundException($"memfd_create: {Marshal.GetLastPInvokeErrorMessage()}");
        }

        // The library stays mapped after the file is closed.
        using var file = new SafeFileHandle(descriptor, ownsHandle: true);
        RandomAccess.Write(file, library, fileOffset: 0);
        return NativeLibrary.Load($"{Libc.Descriptors}/{descriptor}");
    }

    [LibraryImport(Libc.Name, EntryPoint = "memfd_create", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int CreateMemoryFile(string name, uint flags);
}
