using System.IO.Compression;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using JobNode.Platform;

namespace JobNode.Hashing.Kernels;

/// <summary>
/// Loads the AVX-512 kernels in Native AOT builds, which target only AVX2. They are embedded as a shared library
/// (src/JobNode.Kernel512), which is loaded from a memfd and never written to disk.
/// </summary>
/// <remarks>The other kernels still work without it, so a failure to load it is only a warning.</remarks>
/// <param name="load">Returns the library's handle, or null if it is not needed.</param>
internal sealed class Avx512Library(Func<nint?> load)
{
    /// <summary>If set, the library is loaded even where it cannot run, so that any CPU can test a failure to load it.</summary>
    public const string TestVariable = "JOBNODE_TEST_LOAD_AVX512";

    /// <summary>AVX-512 F, DQ, CD, BW and VL, in EBX of CPUID leaf 7.</summary>
    private const uint Subsets = (1u << 16) | (1u << 17) | (1u << 28) | (1u << 30) | (1u << 31);

    private readonly Lazy<nint?> _handle = new(load);

    public static Avx512Library Embedded { get; } = new(() =>
        X86Base.IsSupported && !RuntimeFeature.IsDynamicCodeSupported
        && (IsSupported || Environment.GetEnvironmentVariable(TestVariable) is not null)
            ? NativeCode.LoadLibrary("jobnode-kernel512", Unpack(), ResourceLimits.FileBytes)
            : null);

    /// <summary>Whether the CPU supports the required AVX-512 subsets and the OS has enabled their registers.</summary>
    public static bool IsSupported =>
        X86Base.IsSupported && ((uint)X86Base.CpuId(7, 0).Ebx & Subsets) == Subsets && IsEnabledByOs(X86Base.CpuId);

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

    /// <summary>Returns the library's kernels, or null if they are not needed, not supported or failed to load.</summary>
    /// <param name="bind">Creates the kernels, given a function that finds an export by name.</param>
    /// <param name="warnings">Receives the reason for a failure, unless it has it already.</param>
    public KernelPath? FindPath(Func<Func<string, nint>, KernelPath> bind, List<string> warnings)
    {
        try
        {
            KernelPath? path = _handle.Value is { } handle ? bind(name => NativeLibrary.GetExport(handle, name)) : null;
            return IsSupported ? path : null;
        }
        catch (Exception e)
        {
            // The library is only an optimization, and .NET maps the errors of a hardened system to unrelated exception types.
            string warning = $"hash kernel avx512 is disabled: its library could not be loaded ({e.Message.Trim()})";
            if (!warnings.Contains(warning))
            {
                warnings.Add(warning);
            }

            return null;
        }
    }

    private static ReadOnlySpan<byte> Unpack()
    {
        using Stream packed = typeof(Avx512Library).Assembly.GetManifestResourceStream("jobnode-kernel512.so.gz")
            ?? throw new DllNotFoundException("this build does not contain it");
        using GZipStream unpacking = new(packed, CompressionMode.Decompress);
        using MemoryStream library = new(capacity: 3 * (int)packed.Length);
        unpacking.CopyTo(library);
        return library.GetBuffer().AsSpan(0, (int)library.Length);
    }
}
