using System.Runtime.Intrinsics.Arm;
using System.Runtime.Intrinsics.X86;
using JobNode.Hashing.Kernels.Generated;

namespace JobNode.Hashing.Kernels;

/// <summary>The SHA-512 kernels of each instruction set.</summary>
internal static unsafe class Sha512Paths
{
    /// <summary>The fastest single-message kernel, not yet self-tested.</summary>
    public static readonly MessageKernel Stream = AdvSimd.Arm64.IsSupported
        ? ArmSha512.FindPath()?.MessageKernels[0] ?? new(1, 1, &ArmMessageKernels.Absorb1)
        : new(1, 1, &StreamKernels.Absorb1);

    public static List<KernelPath> Find(List<string> warnings)
    {
        if (AdvSimd.Arm64.IsSupported)
        {
            return
            [
                new("scalar", new LaneKernel(1, 1, &ArmKernels.Advance1))
                {
                    MessageKernels = [new(1, 1, &ArmMessageKernels.Absorb1)],
                },
                new("neon", new LaneKernel(2, 2, &ArmKernels.Advance2), new LaneKernel(4, 2, &ArmKernels.Advance4))
                {
                    MessageKernels = [new(2, 2, &ArmMessageKernels.Absorb2), new(4, 2, &ArmMessageKernels.Absorb4)],
                },
                .. ArmSha512.FindPath() is { } dedicated ? [dedicated] : Array.Empty<KernelPath>(),
            ];
        }

        List<KernelPath> paths =
        [
            new("scalar", new LaneKernel(1, 1, &StreamKernels.Advance1)) { MessageKernels = [Stream] },
            new(
                "avx2",
                new LaneKernel(4, 4, &Avx2Kernels.Advance4),
                new LaneKernel(5, 4, &Avx2Kernels.Advance5),
                new LaneKernel(5, 4, &Avx2Kernels.Advance5Short))
            {
                MessageKernels = [new(4, 4, &Avx2MessageKernels.Absorb4), new(5, 4, &Avx2MessageKernels.Absorb5)],
                Roofline = new LaneKernel(4, 4, &Avx2Kernels.Limit),
            },
        ];
        if (Avx512F.VL.IsSupported)
        {
            paths.Add(new KernelPath(
                "avx512",
                new LaneKernel(4, 4, &Avx512Kernels.Advance4),
                new LaneKernel(8, 8, &Avx512Kernels.Advance8),
                new LaneKernel(16, 8, &Avx512Kernels.Advance16),
                new LaneKernel(17, 8, &Avx512Kernels.Advance17))
            {
                MessageKernels =
                [
                    new(4, 4, &Avx512MessageKernels.Absorb4),
                    new(8, 8, &Avx512MessageKernels.Absorb8),
                    new(16, 8, &Avx512MessageKernels.Absorb16),
                ],
                Roofline = new LaneKernel(8, 8, &Avx512Kernels.Limit),
            });
        }
        else if (Avx512Library.Embedded.FindPath(BindAvx512, warnings) is { } path)
        {
            paths.Add(path);
        }

        return paths;
    }

    private static KernelPath BindAvx512(Func<string, nint> export)
    {
        LaneKernel Advance(int lanes) => new(HashFunction.Sha512, lanes, Math.Min(lanes, 8), export($"advance{lanes}"));
        MessageKernel Absorb(int lanes) => new(HashFunction.Sha512, lanes, Math.Min(lanes, 8), export($"absorb{lanes}"));
        return new("avx512", Advance(4), Advance(8), Advance(16), Advance(17))
        {
            MessageKernels = [Absorb(4), Absorb(8), Absorb(16)],
            Roofline = new(HashFunction.Sha512, 8, 8, export("limit")),
        };
    }
}
