using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.Arm;

namespace JobNode.Hashing;

/// <summary>Code for the SHA-512 instructions of Arm processors (sha512-arm.c), which is only in the native binary.</summary>
internal static partial class ArmSha512
{
    /// <summary>The kernels for one and two lanes; null if the processor lacks the instructions.</summary>
    public static KernelPath? FindPath()
    {
        if (!AdvSimd.Arm64.IsSupported || RuntimeFeature.IsDynamicCodeSupported || FindAdvance(lanes: 1) == 0)
        {
            return null;
        }

        return new KernelPath("armsha512", new LaneKernel(1, 1, FindAdvance(1)), new LaneKernel(2, 1, FindAdvance(2)))
        {
            MessageKernels = [new(1, 1, FindAbsorb(1)), new(2, 1, FindAbsorb(2))],
        };
    }

    [LibraryImport("jobnode-sha512-arm", EntryPoint = "jobnode_arm_advance")]
    private static partial nint FindAdvance(int lanes);

    [LibraryImport("jobnode-sha512-arm", EntryPoint = "jobnode_arm_absorb")]
    private static partial nint FindAbsorb(int lanes);
}
