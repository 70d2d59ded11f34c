using System.Runtime.Intrinsics.Arm;
using System.Runtime.Intrinsics.X86;
using JobNode.Hashing.Kernels.Generated;

namespace JobNode.Hashing.Kernels;

/// <summary>The SHA-256 kernels of each instruction set.</summary>
internal static unsafe class Sha256Paths
{
    /// <summary>The kernels in C that failed to load. Only the initializers below add to it.</summary>
    private static readonly List<string> _warnings = [];

    private static readonly KernelPath _scalar = !Avx2.IsSupported
        ? new("scalar", Chains(1, 1, &ScalarSha256Kernels.Advance1))
        {
            MessageKernels = [Messages(1, 1, &ScalarSha256Kernels.Absorb1)],
        }
        : new("scalar", Chains(1, 1, &StreamSha256Kernels.Advance1))
        {
            MessageKernels = [Messages(1, 1, &StreamSha256Kernels.Absorb1)],
        };

    /// <summary>The path that uses the CPU's SHA-256 instructions, if it has them.</summary>
    private static readonly KernelPath? _dedicated = System.Runtime.Intrinsics.Arm.Sha256.IsSupported
        ? new("armsha256", Chains(1, 1, &ArmSha256Kernels.Advance1), Chains(2, 1, &ArmSha256Kernels.Advance2))
        {
            MessageKernels = [Messages(1, 1, &ArmSha256Kernels.Absorb1), Messages(2, 1, &ArmSha256Kernels.Absorb2)],
        }
        : X86Sha.FindSha256(_warnings);

    private static readonly KernelPath? _paired = X86OneLane.FindPaired(HashFunction.Sha256, _warnings);

    /// <summary>The candidates for <see cref="HashFunction.Stream"/>.</summary>
    public static IReadOnlyList<MessageKernel> Streams { get; } =
    [
        _scalar.MessageKernels[0],
        .. X86OneLane.FindAvx2Sha256(_warnings),
        .. _paired?.MessageKernels ?? [],
        .. _dedicated?.MessageKernels.Take(1) ?? [],
    ];

    public static List<KernelPath> Find(List<string> warnings)
    {
        List<KernelPath> paths = [_scalar];
        if (AdvSimd.Arm64.IsSupported)
        {
            paths.Add(new(
                "neon", Chains(4, 4, &NeonSha256Kernels.Advance4), Chains(8, 4, &NeonSha256Kernels.Advance8))
            {
                MessageKernels = [Messages(4, 4, &NeonSha256MessageKernels.Absorb4)],
            });
        }
        else if (Avx2.IsSupported)
        {
            paths.Add(new("avx2", Chains(8, 8, &Avx2Sha256Kernels.Advance8))
            {
                MessageKernels = [Messages(8, 8, &Avx2Sha256MessageKernels.Absorb8)],
                Roofline = Chains(8, 8, &Avx2Sha256Kernels.Limit),
            });
        }

        if (Avx512F.VL.IsSupported)
        {
            paths.Add(new(
                "avx512",
                [
                    .. _paired?.Kernels ?? [],
                    Chains(8, 8, &Avx512Sha256Kernels.Advance8),
                    Chains(16, 16, &Avx512Sha256Kernels.Advance16),
                    Chains(32, 16, &Avx512Sha256Kernels.Advance32),
                ])
            {
                MessageKernels =
                [
                    Messages(8, 8, &Avx512Sha256MessageKernels.Absorb8),
                    Messages(16, 16, &Avx512Sha256MessageKernels.Absorb16),
                    Messages(32, 16, &Avx512Sha256MessageKernels.Absorb32),
                ],
                Roofline = Chains(16, 16, &Avx512Sha256Kernels.Limit),
            });
        }
        else if (Avx512Library.Embedded.FindPath(BindAvx512, warnings) is { } path)
        {
            paths.Add(path);
        }

        warnings.AddRange(_warnings);
        return _dedicated is null ? paths : [.. paths, _dedicated];
    }

    private static LaneKernel Chains(int lanes, int vectorLanes, delegate*<uint*, uint*, uint*, ulong, void> code) =>
        new(HashFunction.Sha256, lanes, vectorLanes, code);

    private static MessageKernel Messages(
        int lanes, int vectorLanes, delegate*<uint*, uint*, uint*, uint**, ulong, void> code) =>
        new(HashFunction.Sha256, lanes, vectorLanes, code);

    private static KernelPath BindAvx512(Func<string, nint> export)
    {
        LaneKernel Advance(int lanes) => new(HashFunction.Sha256, lanes, Math.Min(lanes, 16), export($"sha256_advance{lanes}"));
        MessageKernel Absorb(int lanes) => new(HashFunction.Sha256, lanes, Math.Min(lanes, 16), export($"sha256_absorb{lanes}"));
        return new("avx512", [.. _paired?.Kernels ?? [], Advance(8), Advance(16), Advance(32)])
        {
            MessageKernels = [Absorb(8), Absorb(16), Absorb(32)],
            Roofline = new(HashFunction.Sha256, 16, 16, export("sha256_limit")),
        };
    }
}
