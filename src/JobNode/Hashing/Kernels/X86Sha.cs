using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing.Kernels;

/// <summary>
/// Bindings for the kernels in sha256-x86.c and sha512-x86.c, which use x86's instructions for each function. The native binary
/// links them, and other builds embed their machine code (C.targets).
/// </summary>
/// <remarks>They compete with the vector kernels in calibration. Those for SHA-256 are twice as fast on Zen 3.</remarks>
internal static unsafe partial class X86Sha
{
    private const int MaxLanes = 4;

    /// <summary>Whether the CPU has the SHA extensions: CPUID leaf 7, bit 29 of EBX.</summary>
    public static bool HasSha256 => Avx2.IsSupported && (X86Base.CpuId(7, 0).Ebx & (1 << 29)) != 0;

    public static bool HasSha512 => Avx2.IsSupported && ReportsSha512(X86Base.CpuId);

    /// <summary>
    /// Reads bit 0 of EAX in leaf 7, subleaf 1. EAX of leaf 0 is the highest leaf, and that of subleaf 0 the highest subleaf.
    /// Beyond those, a CPU may return the data of another leaf.
    /// </summary>
    public static bool ReportsSha512(Func<int, int, (int Eax, int Ebx, int Ecx, int Edx)> cpuId) =>
        cpuId(0, 0).Eax >= 7 && cpuId(7, 0).Eax >= 1 && (cpuId(7, 1).Eax & 1) != 0;

    /// <summary>Returns the kernels for one to four lanes, or null if the CPU or this build lacks them.</summary>
    /// <param name="warnings">Receives the reason if the code cannot be loaded.</param>
    /// <remarks>The direct check of AVX2 lets the compiler drop the import from a build for Arm.</remarks>
    public static KernelPath? FindSha256(List<string> warnings) => Avx2.IsSupported && HasSha256
        ? Bind("shani", HashFunction.Sha256, RuntimeFeature.IsDynamicCodeSupported ? null : FindSha256Kernel, warnings)
        : null;

    /// <inheritdoc cref="FindSha256"/>
    public static KernelPath? FindSha512(List<string> warnings) => Avx2.IsSupported && HasSha512
        ? Bind("sha512ni", HashFunction.Sha512, RuntimeFeature.IsDynamicCodeSupported ? null : FindSha512Kernel, warnings)
        : null;

    /// <param name="name">The path's name.</param>
    /// <param name="function">Its function.</param>
    /// <param name="linked">The entry point of the C file; null if its code is embedded instead.</param>
    /// <param name="warnings">Receives the reason if the code cannot be loaded.</param>
    private static KernelPath? Bind(string name, HashFunction function, Func<int, int, nint>? linked, List<string> warnings)
    {
        if ((linked ?? LoadEmbedded($"{function.Name}-x86", name, warnings)) is not { } find)
        {
            return null;
        }

        var chainKernels = Enumerable.Range(1, MaxLanes).Select(lanes => new LaneKernel(function, lanes, 1, find(0, lanes)));
        return new(name, [.. chainKernels])
        {
            MessageKernels = [new(function, 1, 1, find(1, 1)), new(function, 2, 1, find(1, 2))],
        };
    }

    /// <summary>Returns the entry point, which is the first function in the code.</summary>
    private static Func<int, int, nint>? LoadEmbedded(string file, string name, List<string> warnings) =>
        EmbeddedKernels.Load(file, name, warnings) is { } entry
            ? (isForMessages, lanes) => ((delegate* unmanaged<int, int, nint>)entry)(isForMessages, lanes)
            : null;

    [LibraryImport("jobnode-sha256-x86", EntryPoint = "jobnode_x86_kernel")]
    private static partial nint FindSha256Kernel(int isForMessages, int lanes);

    [LibraryImport("jobnode-sha512-x86", EntryPoint = "jobnode_x86_sha512_kernel")]
    private static partial nint FindSha512Kernel(int isForMessages, int lanes);
}
