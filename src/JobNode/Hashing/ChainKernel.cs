using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.Arm;
using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing;

/// <summary>The kernels for one instruction set, ordered by increasing lane count.</summary>
/// <param name="Name">One of <see cref="ChainKernel.Names"/>.</param>
/// <param name="Kernels">The chain kernels. Must not be empty.</param>
internal sealed record KernelPath(string Name, params IReadOnlyList<LaneKernel> Kernels)
{
    /// <summary>The multi-buffer kernels for uploads, in the same order.</summary>
    public IReadOnlyList<MessageKernel> MessageKernels { get; init; } = [];

    /// <summary>
    /// Executes the widest kernel's instructions without their data dependencies. The output is meaningless, but the speed is an
    /// upper bound for the CPU's vector units. Null if the path has no such kernel.
    /// </summary>
    public LaneKernel? Roofline { get; init; }

    public int Lanes => Kernels[^1].Lanes;

    public IEnumerable<Kernel> All => Kernels.Concat<Kernel>(MessageKernels);

    /// <summary>Single-core throughput with all lanes busy, as estimated at startup.</summary>
    public double IterationsPerSecond => Kernels[^1].IterationsPerSecond;
}

/// <summary>The self-tested and calibrated kernels that this machine supports. One instance per process.</summary>
internal sealed class ChainKernel
{
    public static readonly string[] Names = ["scalar", "avx2", "avx512", "neon", "armsha512"];

    private readonly LanePlan<LaneKernel> _plan;
    private readonly KernelFault? _fault;

    private ChainKernel(IReadOnlyList<KernelPath> paths, IReadOnlyList<string> warnings, KernelFault? fault)
    {
        Paths = paths;
        Warnings = warnings;
        Best = paths.MaxBy(path => path.IterationsPerSecond)!;

        // Kernels wider than the best path's would be slower on this machine.
        _plan = new([.. paths.SelectMany(path => path.Kernels).Where(kernel => kernel.Lanes <= Best.Lanes)]);
        _fault = fault;
        MessagePlan = new(
            KernelCalibration.SelectFastest(paths.SelectMany(path => path.MessageKernels).Append(MessageKernel.Single)));
    }

    /// <summary>The usable paths, simplest first.</summary>
    public IReadOnlyList<KernelPath> Paths { get; }

    /// <summary>One message for each path that failed its self-test or could not be loaded.</summary>
    public IReadOnlyList<string> Warnings { get; }

    /// <summary>The path with the highest throughput when all lanes are busy.</summary>
    public KernelPath Best { get; }

    /// <summary>The kernel plan for uploads. It always includes the single-message kernel, even if a path is forced.</summary>
    public LanePlan<MessageKernel> MessagePlan { get; }

    public ChainLanes CreateLanes() => new(_plan, _fault);

    /// <summary>Detects, self-tests and calibrates the paths that this machine supports.</summary>
    /// <param name="forcedPath">The only path to use, or null for all.</param>
    /// <param name="fault">Optional fault injection for tests.</param>
    /// <exception cref="PlatformNotSupportedException">The forced path is unusable, or all paths are.</exception>
    public static ChainKernel Create(string? forcedPath, KernelFault? fault = null)
    {
        List<string> warnings = [];
        return Create(forcedPath, FindPaths(warnings), warnings, fault);
    }

    /// <summary>Takes the candidate paths as an argument, so that tests can inject a broken one.</summary>
    internal static ChainKernel Create(
        string? forcedPath, IReadOnlyList<KernelPath> found, List<string> warnings, KernelFault? fault = null)
    {
        if (forcedPath is not null && !Names.Contains(forcedPath))
        {
            throw new PlatformNotSupportedException(
                $"There is no hash kernel \"{forcedPath}\". Choose one of {string.Join(", ", Names)}.");
        }

        List<KernelPath> usable = [];
        foreach (KernelPath path in found.Where(path => forcedPath is null || path.Name == forcedPath))
        {
            if (path.All.Select(kernel => kernel.SelfTest()).FirstOrDefault(failure => failure is not null) is { } failure)
            {
                warnings.Add($"hash kernel {path.Name} is disabled: {failure}");
                continue;
            }

            usable.Add(path);
        }

        KernelCalibration.Measure([.. usable.SelectMany(path => path.All).Union([MessageKernel.Single])]);
        usable = usable.ConvertAll(path => path with { Kernels = KernelCalibration.SelectFastest(path.Kernels) });
        return usable.Count > 0
            ? new ChainKernel(usable, warnings, fault)
            : throw new PlatformNotSupportedException(
                $"This machine cannot use {(forcedPath is null ? "any hash kernel" : $"the hash kernel {forcedPath}")}: "
                + (warnings.Count > 0 ? string.Join("; ", warnings) : "the CPU does not support it") + ".");
    }

    private static unsafe List<KernelPath> FindPaths(List<string> warnings)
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
                .. ArmSha512.FindPath() is { } path ? [path] : Array.Empty<KernelPath>(),
            ];
        }

        List<KernelPath> paths =
        [
            new("scalar", new LaneKernel(1, 1, &StreamKernels.Advance1)) { MessageKernels = [MessageKernel.Untested] },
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
        else if (!RuntimeFeature.IsDynamicCodeSupported && Avx512Library.IsSupported)
        {
            // The Native AOT binary itself targets only AVX2.
            try
            {
                paths.Add(Avx512Library.Load());
            }
            catch (Exception e) when (e is DllNotFoundException or EntryPointNotFoundException or IOException)
            {
                warnings.Add($"hash kernel avx512 is disabled: its library could not be loaded ({e.Message})");
            }
        }

        return paths;
    }
}
