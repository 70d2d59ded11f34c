using System.Runtime.Intrinsics.Arm;
using System.Runtime.Intrinsics.X86;
using JobNode.Hashing.Kernels.Generated;

namespace JobNode.Hashing.Kernels;

/// <summary>The SHA-512 kernels of each instruction set.</summary>
/// <remarks>
/// Some kernels run one extra chain in the general-purpose registers, which vector code leaves idle. On Zen 5, that adds 25% with
/// AVX2 and 7% with AVX-512. Skylake loses 20%, so calibration drops them there. The five-chain kernel also has a compact
/// variant, because Zen 3 loses 25% with the long one. A single lane has two variants as well: the lean one minimizes
/// instructions, as tuned on Zen 3, and the other latency, as tuned on the wider Zen 5.
/// </remarks>
internal static unsafe class Sha512Paths
{
    /// <summary>The kernels in C that failed to load. Only the initializers below add to it.</summary>
    private static readonly List<string> _warnings = [];

    // Arm's scalar kernels are plain C#. They also serve the portable build on older x86 processors and in emulators.
    private static readonly MessageKernel[] _scalarStreams = Avx2.IsSupported
        ? [Messages(1, 1, &StreamKernels.Absorb1), Messages(1, 1, &LeanStreamKernels.Absorb1)]
        : [Messages(1, 1, &ArmMessageKernels.Absorb1)];

    private static readonly KernelPath? _paired = X86OneLane.FindPaired(HashFunction.Sha512, _warnings);

    /// <summary>The path that uses the CPU's SHA-512 instructions, if it has them.</summary>
    private static readonly KernelPath? _dedicated = ArmSha512.FindPath() ?? X86Sha.FindSha512(_warnings);

    /// <summary>The candidates for <see cref="HashFunction.Stream"/>.</summary>
    public static IReadOnlyList<MessageKernel> Streams { get; } =
    [
        .. _scalarStreams,
        .. _paired?.MessageKernels ?? [],
        .. _dedicated?.MessageKernels.Take(1) ?? [],
    ];

    public static List<KernelPath> Find(List<string> warnings)
    {
        if (!Avx2.IsSupported)
        {
            return FindWithoutAvx2();
        }

        warnings.AddRange(_warnings);
        List<KernelPath> paths =
        [
            new("scalar", Chains(1, 1, &StreamKernels.Advance1), Chains(1, 1, &LeanStreamKernels.Advance1))
            {
                MessageKernels = _scalarStreams,
            },
            new(
                "avx2",
                Chains(4, 4, &Avx2Kernels.Advance4),
                Chains(5, 4, &Avx2Kernels.Advance5),
                Chains(5, 4, &Avx2Kernels.Advance5Short))
            {
                MessageKernels = [Messages(4, 4, &Avx2MessageKernels.Absorb4), Messages(5, 4, &Avx2MessageKernels.Absorb5)],
                Roofline = Chains(4, 4, &Avx2Kernels.Limit),
            },
        ];
        if (Avx512F.VL.IsSupported)
        {
            paths.Add(new KernelPath(
                "avx512",
                [
                    .. _paired?.Kernels ?? [],
                    Chains(4, 4, &Avx512Kernels.Advance4),
                    Chains(8, 8, &Avx512Kernels.Advance8),
                    Chains(16, 8, &Avx512Kernels.Advance16),
                    Chains(17, 8, &Avx512Kernels.Advance17),
                ])
            {
                MessageKernels =
                [
                    Messages(4, 4, &Avx512MessageKernels.Absorb4),
                    Messages(8, 8, &Avx512MessageKernels.Absorb8),
                    Messages(16, 8, &Avx512MessageKernels.Absorb16),
                ],
                Roofline = Chains(8, 8, &Avx512Kernels.Limit),
            });
        }
        else if (Avx512Library.Embedded.FindPath(BindAvx512, warnings) is { } path)
        {
            paths.Add(path);
        }

        return _dedicated is null ? paths : [.. paths, _dedicated];
    }

    private static List<KernelPath> FindWithoutAvx2()
    {
        List<KernelPath> paths = [new("scalar", Chains(1, 1, &ArmKernels.Advance1)) { MessageKernels = _scalarStreams }];
        if (!AdvSimd.Arm64.IsSupported)
        {
            return paths;
        }

        paths.Add(new KernelPath("neon", Chains(2, 2, &ArmKernels.Advance2), Chains(4, 2, &ArmKernels.Advance4))
        {
            MessageKernels = [Messages(2, 2, &ArmMessageKernels.Absorb2), Messages(4, 2, &ArmMessageKernels.Absorb4)],
        });
        return _dedicated is null ? paths : [.. paths, _dedicated];
    }

    private static LaneKernel Chains(int lanes, int vectorLanes, delegate*<ulong*, ulong*, ulong*, ulong, void> code) =>
        new(HashFunction.Sha512, lanes, vectorLanes, code);

    private static MessageKernel Messages(
        int lanes, int vectorLanes, delegate*<ulong*, ulong*, ulong*, ulong**, ulong, void> code) =>
        new(HashFunction.Sha512, lanes, vectorLanes, code);

    private static KernelPath BindAvx512(Func<string, nint> export)
    {
        LaneKernel Advance(int lanes) => new(HashFunction.Sha512, lanes, Math.Min(lanes, 8), export($"advance{lanes}"));
        MessageKernel Absorb(int lanes) => new(HashFunction.Sha512, lanes, Math.Min(lanes, 8), export($"absorb{lanes}"));
        return new("avx512", [.. _paired?.Kernels ?? [], Advance(4), Advance(8), Advance(16), Advance(17)])
        {
            MessageKernels = [Absorb(4), Absorb(8), Absorb(16)],
            Roofline = new(HashFunction.Sha512, 8, 8, export("limit")),
        };
    }
}
