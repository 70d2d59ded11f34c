using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing.Kernels;

/// <summary>Bindings for the kernels in sha256-x86.c, which use x86's SHA extensions. Native AOT builds only.</summary>
internal static partial class X86Sha256
{
    private const string Library = "jobnode-sha256-x86";
    private const int MaxLanes = 4;

    /// <summary>Whether the CPU has the SHA extensions: CPUID leaf 7, bit 29 of EBX.</summary>
    public static bool IsSupported => X86Base.IsSupported && (X86Base.CpuId(7, 0).Ebx & (1 << 29)) != 0;

    /// <summary>Returns the kernels for one to four lanes, or null if the CPU or this build lacks them.</summary>
    public static KernelPath? FindPath()
    {
        if (!X86Base.IsSupported || RuntimeFeature.IsDynamicCodeSupported || !IsSupported)
        {
            return null;
        }

        var kernels = new LaneKernel[MaxLanes];
        for (int lanes = 1; lanes <= MaxLanes; lanes++)
        {
            kernels[lanes - 1] = new(HashFunction.Sha256, lanes, 1, FindAdvance(lanes));
        }

        return new KernelPath("shani", kernels)
        {
            MessageKernels = [new(HashFunction.Sha256, 1, 1, FindAbsorb(1)), new(HashFunction.Sha256, 2, 1, FindAbsorb(2))],
        };
    }

    [LibraryImport(Library, EntryPoint = "jobnode_x86_advance")]
    private static partial nint FindAdvance(int lanes);

    [LibraryImport(Library, EntryPoint = "jobnode_x86_absorb")]
    private static partial nint FindAbsorb(int lanes);
}
