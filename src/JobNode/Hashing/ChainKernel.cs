using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.Arm;
using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing;

/// <summary>The kernels for one instruction set, from the narrowest to the widest.</summary>
/// <param name="Name">One of <see cref="ChainKernel.Names"/>.</param>
/// <param name="Kernels">At least one.</param>
internal sealed record KernelPath(string Name, params IReadOnlyList<LaneKernel> Kernels)
{
    /// <summary>
    /// Runs the instructions of the widest kernel without their dependencies. Its results are useless, but its speed shows how
    /// fast the processor's vector units could be. Null if there is none.
    /// </summary>
    public LaneKernel? Limit { get; init; }

    public int Lanes => Kernels[^1].Lanes;

    /// <summary>Speed of one core with all lanes busy, roughly measured at start.</summary>
    public double IterationsPerSecond => Kernels[^1].IterationsPerSecond;
}

/// <summary>All kernels that work on this machine, tested and measured. One per process.</summary>
internal sealed class ChainKernel
{
    public static readonly string[] Names = ["scalar", "avx2", "avx512", "neon", "armsha512"];

    private readonly LanePlan _plan;
    private readonly KernelFault? _fault;

    private ChainKernel(IReadOnlyList<KernelPath> paths, IReadOnlyList<string> warnings, KernelFault? fault)
    {
        Paths = paths;
        Warnings = warnings;
        Best = paths.MaxBy(path => path.IterationsPerSecond)!;

        // On this machine, wider kernels would be slower.
        _plan = new LanePlan([.. paths.SelectMany(path => path.Kernels).Where(kernel => kernel.Lanes <= Best.Lanes)]);
        _fault = fault;
    }

    /// <summary>The usable paths, the simplest first.</summary>
    public IReadOnlyList<KernelPath> Paths { get; }

    /// <summary>Which paths failed their test or could not be loaded, and why.</summary>
    public IReadOnlyList<string> Warnings { get; }

    /// <summary>The path that is fastest with all lanes busy.</summary>
    public KernelPath Best { get; }

    public ChainLanes CreateLanes() => new(_plan, _fault);

    /// <summary>Finds, tests and measures the paths of this machine.</summary>
    /// <param name="forcedPath">The only path to use; null for all.</param>
    /// <param name="fault">Makes the lanes produce wrong results, for tests.</param>
    /// <exception cref="PlatformNotSupportedException">No path is usable, or the forced one is not.</exception>
    public static ChainKernel Create(string? forcedPath, KernelFault? fault = null)
    {
        List<string> warnings = [];
        return Create(forcedPath, FindPaths(warnings), warnings, fault);
    }

    /// <summary>The same with given paths, so that tests can include a broken one.</summary>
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
            if (path.Kernels.Select(FindFailure).FirstOrDefault(failure => failure is not null) is { } failure)
            {
                warnings.Add($"hash kernel {path.Name} is disabled: {failure}");
                continue;
            }

            LaneKernel[] kernels = [.. path.Kernels.GroupBy(kernel => kernel.Lanes).Select(alike => FindFastest([.. alike]))];
            usable.Add(path with { Kernels = IsWidestSlow(kernels) ? kernels[..^1] : kernels });
        }

        return usable.Count > 0
            ? new ChainKernel(usable, warnings, fault)
            : throw new PlatformNotSupportedException(
                $"This machine cannot use {(forcedPath is null ? "any hash kernel" : $"the hash kernel {forcedPath}")}: "
                + (warnings.Count > 0 ? string.Join("; ", warnings) : "the processor does not support it") + ".");
    }

    /// <summary>Measures kernels with the same lanes. They take turns, because other programs may slow down any.</summary>
    private static LaneKernel FindFastest(LaneKernel[] alike)
    {
        const int Turns = 5;
        for (int turn = 0; turn < (alike.Length > 1 ? Turns : 1); turn++)
        {
            Array.ForEach(alike, kernel => kernel.Measure());
        }

        return alike.MinBy(kernel => kernel.SecondsPerStep)!;
    }

    /// <summary>Whether the widest kernel is much slower than the next one, as where its code does not fit into the processor's
    /// caches. Other programs may interrupt either, so it gets several chances.</summary>
    private static bool IsWidestSlow(LaneKernel[] kernels)
    {
        const int Chances = 10;
        const double MuchSlower = 0.8;
        for (int chance = 0; kernels.Length > 1 && chance < Chances; chance++)
        {
            if (kernels[^1].IterationsPerSecond > MuchSlower * kernels[^2].IterationsPerSecond)
            {
                return false;
            }

            kernels[^2].Measure();
            kernels[^1].Measure();
        }

        return kernels.Length > 1;
    }

    private static unsafe List<KernelPath> FindPaths(List<string> warnings)
    {
        if (AdvSimd.Arm64.IsSupported)
        {
            return
            [
                new("scalar", new LaneKernel(1, 1, &ArmKernels.Advance1)),
                new("neon", new LaneKernel(2, 2, &ArmKernels.Advance2), new LaneKernel(4, 2, &ArmKernels.Advance4)),
                .. ArmSha512.FindPath() is { } path ? [path] : Array.Empty<KernelPath>(),
            ];
        }

        List<KernelPath> paths =
        [
            new("scalar", new LaneKernel(1, 1, &StreamKernels.Advance1)),
            new(
                "avx2",
                new LaneKernel(4, 4, &Avx2Kernels.Advance4),
                new LaneKernel(5, 4, &Avx2Kernels.Advance5),
                new LaneKernel(5, 4, &Avx2Kernels.Advance5Short))
            {
                Limit = new LaneKernel(4, 4, &Avx2Kernels.Limit),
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
                Limit = new LaneKernel(8, 8, &Avx512Kernels.Limit),
            });
        }
        else if (!RuntimeFeature.IsDynamicCodeSupported && Avx512Library.IsUsable)
        {
            // The native binary itself is compiled for AVX2 only.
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

    /// <summary>Compares the kernel with the readable SHA-512. Returns null if it works.</summary>
    private static string? FindFailure(LaneKernel kernel)
    {
        foreach (int steps in (ReadOnlySpan<int>)[1, 2, 17])
        {
            // Every lane has a different chain, so that mixed-up lanes are detected.
            ulong[] chains = new ulong[kernel.Lanes * Sha512.DigestWords];
            for (int word = 0; word < chains.Length; word++)
            {
                chains[word] = Sha512.RoundConstants[word % Sha512.Rounds] * (ulong)(word + steps);
            }

            ulong[] expected = [.. chains];
            kernel.Advance(chains, (ulong)steps);
            for (int word = 0; word < chains.Length; word += Sha512.DigestWords)
            {
                Sha512.Advance(expected.AsSpan(word, Sha512.DigestWords), steps);
            }

            int right = expected.AsSpan().CommonPrefixLength(chains);
            if (right < chains.Length)
            {
                return $"lane {right / Sha512.DigestWords} of {kernel.Lanes} was wrong after {steps} steps";
            }
        }

        return null;
    }
}
