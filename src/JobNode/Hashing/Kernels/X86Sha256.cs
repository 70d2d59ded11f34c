using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing.Kernels;

/// <summary>
/// Bindings for the kernels in sha256-x86.c, which use x86's SHA extensions. The native binary links them, and other builds embed
/// their machine code (C.targets).
/// </summary>
/// <remarks>They compete with the vector kernels in calibration, and are twice as fast on Zen 3.</remarks>
internal static unsafe partial class X86Sha256
{
    private const int MaxLanes = 4;

    /// <summary>Whether the CPU has the SHA extensions: CPUID leaf 7, bit 29 of EBX.</summary>
    public static bool IsSupported => Avx2.IsSupported && (X86Base.CpuId(7, 0).Ebx & (1 << 29)) != 0;

    /// <summary>Returns the kernels for one to four lanes, or null if the CPU or this build lacks them.</summary>
    /// <param name="warnings">Receives the reason if the code cannot be loaded.</param>
    public static KernelPath? FindPath(List<string> warnings)
    {
        if (!Avx2.IsSupported || !IsSupported
            || (RuntimeFeature.IsDynamicCodeSupported ? LoadEmbedded(warnings) : FindKernel) is not { } find)
        {
            return null;
        }

        HashFunction function = HashFunction.Sha256;
        var chainKernels = Enumerable.Range(1, MaxLanes).Select(lanes => new LaneKernel(function, lanes, 1, find(0, lanes)));
        return new("shani", [.. chainKernels])
        {
            MessageKernels = [new(function, 1, 1, find(1, 1)), new(function, 2, 1, find(1, 2))],
        };
    }

    /// <summary>Returns <see cref="FindKernel"/>, which is the first function in the code.</summary>
    private static Func<int, int, nint>? LoadEmbedded(List<string> warnings) =>
        EmbeddedKernels.Load("sha256-x86", "shani", warnings) is { } entry
            ? (isForMessages, lanes) => ((delegate* unmanaged<int, int, nint>)entry)(isForMessages, lanes)
            : null;

    [LibraryImport("jobnode-sha256-x86", EntryPoint = "jobnode_x86_kernel")]
    private static partial nint FindKernel(int isForMessages, int lanes);
}
