using System.IO.Compression;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Hashing;

/// <summary>
/// Provides the AVX-512 kernels in the native binary. They are in an embedded shared library (src/JobNode.Kernel512), which
/// is loaded from memory without writing it to disk.
/// </summary>
internal static partial class Avx512Library
{
    private const uint CloseOnExec = 1;
    private const uint Executable = 16;

    /// <summary>Whether the processor has the instructions of the library, and the system saves their registers.</summary>
    public static bool IsSupported
    {
        get
        {
            string[] flags = ReadCpuInfo("flags").Split(' ');
            string[] needed = ["avx512f", "avx512bw", "avx512cd", "avx512dq", "avx512vl"];
            return needed.All(flags.Contains) && IsEnabledByOs(X86Base.CpuId);
        }
    }

    /// <summary>
    /// Whether the system has enabled the AVX-512 registers in XCR0. Otherwise the first instruction would end the process, and
    /// some virtual machines list the flags all the same.
    /// </summary>
    /// <remarks>
    /// .NET cannot read XCR0. But leaf 0xD of CPUID says how many bytes the enabled registers take when saved, and where each
    /// group of them is (Intel SDM, volume 1, 13.2).
    /// </remarks>
    public static bool IsEnabledByOs(Func<int, int, (int Eax, int Ebx, int Ecx, int Edx)> cpuId)
    {
        const int Leaf = 0xD;
        const int UpperRegisters = 7;
        (int size, int offset, _, _) = cpuId(Leaf, UpperRegisters);
        return size > 0 && cpuId(Leaf, 0).Ebx >= offset + size;
    }

    /// <summary>Returns a value for the first processor in /proc/cpuinfo, or an empty text (there is no model name on
    /// Arm).</summary>
    public static string ReadCpuInfo(string key)
    {
        string line = File.ReadLines("/proc/cpuinfo")
            .FirstOrDefault(line => line.StartsWith(key, StringComparison.Ordinal)) ?? "";
        return line[(line.IndexOf(':', StringComparison.Ordinal) + 1)..].Trim();
    }

    /// <exception cref="DllNotFoundException">This build does not contain the library, or the system refuses to load
    /// it.</exception>
    public static KernelPath Load()
    {
        nint library = LoadFromMemory();
        LaneKernel LoadKernel(string name, int lanes, int vectorLanes) =>
            new(lanes, vectorLanes, NativeLibrary.GetExport(library, name));
        MessageKernel LoadAbsorb(string name, int lanes, int vectorLanes) =>
            new(lanes, vectorLanes, NativeLibrary.GetExport(library, name));
        return new KernelPath(
            "avx512",
            LoadKernel("advance4", 4, 4),
            LoadKernel("advance8", 8, 8),
            LoadKernel("advance16", 16, 8),
            LoadKernel("advance17", 17, 8))
        {
            MessageKernels = [LoadAbsorb("absorb4", 4, 4), LoadAbsorb("absorb8", 8, 8), LoadAbsorb("absorb16", 16, 8)],
            Roofline = LoadKernel("limit", 8, 8),
        };
    }

    private static nint LoadFromMemory()
    {
        using Stream resource = typeof(Avx512Library).Assembly.GetManifestResourceStream("jobnode-kernel512.so.gz")
            ?? throw new DllNotFoundException("this build does not contain it");
        using GZipStream unpacked = new(resource, CompressionMode.Decompress);

        // Hardened systems require the second flag, which Linux has supported since 6.3.
        int descriptor = CreateMemoryFile("jobnode-kernel512", CloseOnExec | Executable);
        descriptor = descriptor >= 0 ? descriptor : CreateMemoryFile("jobnode-kernel512", CloseOnExec);
        if (descriptor < 0)
        {
            throw new DllNotFoundException($"memfd_create: {Marshal.GetLastPInvokeErrorMessage()}");
        }

        // The library stays mapped after the file is closed.
        using FileStream file = new(new SafeFileHandle(descriptor, ownsHandle: true), FileAccess.Write);
        unpacked.CopyTo(file);
        file.Flush();
        return NativeLibrary.Load($"/proc/self/fd/{descriptor}");
    }

    [LibraryImport(
        "libc", EntryPoint = "memfd_create", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int CreateMemoryFile(string name, uint flags);
}
