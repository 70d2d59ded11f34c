using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Kernels.Generated;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Tests.Hashing;

/// <summary>
/// Kernels that have the same width on every CPU, for tests of the code around the kernels. They compute their lanes one after
/// the other with the scalar code, so each lane's eight words are adjacent.
/// </summary>
internal static unsafe class PortableKernels
{
    public static LaneKernel OneChain() => new(HashFunction.Sha512, 1, 1, &ArmKernels.Advance1);

    public static LaneKernel OneSha256Chain() => new(HashFunction.Sha256, 1, 1, &ScalarSha256Kernels.Advance1);

    public static LaneKernel FourChains() => Chains(4, &AdvanceFour);

    public static MessageKernel OneMessage() => new(HashFunction.Sha512, 1, 1, &ArmMessageKernels.Absorb1);

    public static LaneKernel Chains(int lanes, delegate* unmanaged<ulong*, ulong*, ulong*, ulong, void> code) =>
        new(HashFunction.Sha512, lanes, vectorLanes: 1, (nint)code);

    public static MessageKernel Messages(
        HashFunction function, int lanes, delegate* unmanaged<ulong*, ulong*, ulong*, ulong**, ulong, void> code) =>
        new(function, lanes, vectorLanes: 1, (nint)code);

    public static void Advance(int lanes, ulong* state, ulong* scratch, ulong* constants, ulong steps)
    {
        for (int lane = 0; lane < lanes; lane++)
        {
            ArmKernels.Advance1(state + (lane * StateWords), scratch, constants, steps);
        }
    }

    public static void Absorb(int lanes, ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps)
    {
        for (int lane = 0; lane < lanes; lane++)
        {
            ArmMessageKernels.Absorb1(state + (lane * StateWords), scratch, constants, blocks + lane, steps);
        }
    }

    public static void AbsorbSha256(int lanes, uint* state, uint* scratch, uint* constants, uint** blocks, ulong steps)
    {
        for (int lane = 0; lane < lanes; lane++)
        {
            ScalarSha256Kernels.Absorb1(state + (lane * StateWords), scratch, constants, blocks + lane, steps);
        }
    }

    [UnmanagedCallersOnly]
    private static void AdvanceFour(ulong* state, ulong* scratch, ulong* constants, ulong steps) =>
        Advance(4, state, scratch, constants, steps);
}
