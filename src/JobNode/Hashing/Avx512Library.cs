using System.IO.Compression;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Hashing;

/// <summary>
/// Loads the AVX-512 kernels in Native AOT builds, which target only AVX2. They are embedded as a shared library
/// (src/JobNode.Kernel512), which is loaded from a memfd and never written to disk.
/// </summary>
internal static partial class Avx512Library
{
    private const uint CloseOnExec = 1;
    private const uint Executable = 16;

    private static readonly Lazy<nint?> s_library =
        new(() => X86Base.IsSupported && !RuntimeFeature.IsDynamicCodeSupported && IsSupported ? LoadFromMemory() : null);

    /// <summary>Whether the CPU supports the required AVX-512 subsets and the OS has enabled their registers.</summary>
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
    /// Whether the OS has enabled AVX-512 state in XCR0. If not, the first AVX-512 instruction would crash the process, yet some
    /// virtual machines advertise the CPU flags anyway.
    /// </summary>
    /// <remarks>
    /// .NET cannot read XCR0. Instead, CPUID leaf 0xD reports the size of the XSAVE area for the enabled components and the
    /// offset of each component (Intel SDM, vol. 1, section 13.2).
    /// </remarks>
    public static bool IsEnabledByOs(Func<int, int, (int Eax, int Ebx, int Ecx, int Edx)> cpuId)
    {
        const int Leaf = 0xD;
        const int UpperRegisters = 7;
        (int size, int offset, _, _) = cpuId(Leaf, UpperRegisters);
        return size > 0 && cpuId(Leaf, 0).Ebx >= offset + size;
    }

    /// <summary>
    /// Returns a /proc/cpuinfo field of the first CPU, or an empty string if it is missing ("model name" on Arm).
    /// </summary>
    public static string ReadCpuInfo(string key)
    {
        string line = File.ReadLines("/proc/cpuinfo")
            .FirstOrDefault(line => line.StartsWith(key, StringComparison.Ordinal)) ?? "";
        return line[(line.IndexOf(':', StringComparison.Ordinal) + 1)..].Trim();
    }

    /// <summary>Returns the library's handle, or null if it is not needed, not supported or failed to load.</summary>
    /// <param name="warnings">Receives the reason for a failure, unless it has it already.</param>
    public static nint? TryLoad(List<string> warnings)
    {
        try
        {
            return s_library.Value;
        }
        catch (Exception e) when (e is DllNotFoundException or IOException)
        {
            string warning = $"hash kernel avx512 is disabled: its library could not be loaded ({e.Message})";
            if (!warnings.Contains(warning))
            {
                warnings.Add(warning);
            }

            return null;
        }
    }

    private static nint LoadFromMemory()
    {
        using Stream resource = typeof(Avx512Library).Assembly.GetManifestResourceStream("jobnode-kernel512.so.gz")
            ?? throw new DllNotFoundException("this build does not contain it");
        using GZipStream unpacked = new(resource, CompressionMode.Decompress);

        // Hardened systems require MFD_EXEC, but Linux rejects that flag before 6.3.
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
