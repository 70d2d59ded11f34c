using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.Arm;

namespace JobNode.Hashing.Kernels;

/// <summary>Bindings for the kernels in sha512-arm.c, which use Arm's SHA-512 instructions. Native AOT builds only.</summary>
/// <remarks>They are twice as fast for a single chain.</remarks>
internal static partial class ArmSha512
{
    /// <summary>Returns the one-lane and two-lane kernels, or null if the CPU or this build lacks them.</summary>
    public static KernelPath? FindPath()
    {
        if (!AdvSimd.Arm64.IsSupported || RuntimeFeature.IsDynamicCodeSupported || FindAdvance(lanes: 1) == 0)
        {
            return null;
        }

        HashFunction function = HashFunction.Sha512;
        return new KernelPath(
            "armsha512", new LaneKernel(function, 1, 1, FindAdvance(1)), new LaneKernel(function, 2, 1, FindAdvance(2)))
        {
            MessageKernels = [new(function, 1, 1, FindAbsorb(1)), new(function, 2, 1, FindAbsorb(2))],
        };
    }

    [LibraryImport("jobnode-sha512-arm", EntryPoint = "jobnode_arm_advance")]
    private static partial nint FindAdvance(int lanes);

    [LibraryImport("jobnode-sha512-arm", EntryPoint = "jobnode_arm_absorb")]
    private static partial nint FindAbsorb(int lanes);
}
