namespace JobNode.Hashing.Kernels;

/// <summary>The kernels for one function and instruction set, ordered by increasing lane count.</summary>
/// <param name="Name">One of <see cref="KernelCatalog.Names"/>.</param>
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

    public HashFunction Function => Kernels[0].Function;

    public int Lanes => Kernels[^1].Lanes;

    public IEnumerable<Kernel> All => Kernels.Concat<Kernel>(MessageKernels);

    /// <summary>Single-core throughput with all lanes busy, as estimated at startup.</summary>
    public double IterationsPerSecond => Kernels[^1].IterationsPerSecond;
}

/// <summary>The self-tested and calibrated kernels that this machine supports. One instance per process.</summary>
internal sealed class KernelCatalog
{
    public static readonly string[] Names = ["scalar", "avx2", "avx512", "neon", "armsha512", "shani", "armsha256", "sha512ni"];

    private readonly Dictionary<HashFunction, LanePlan<LaneKernel>> _plans;

    private KernelCatalog(IReadOnlyList<KernelPath> paths, IReadOnlyList<string> warnings, KernelFault? fault)
    {
        Paths = paths;
        Warnings = warnings;
        Baseline = BestOf(HashFunction.Baseline);

        // Kernels wider than the best path's would be slower on this machine.
        _plans = paths.SelectMany(path => path.Kernels)
            .Where(kernel => kernel.Lanes <= BestOf(kernel.Function).Lanes)
            .GroupBy(kernel => kernel.Function)
            .ToDictionary(kernels => kernels.Key, kernels => new LanePlan<LaneKernel>([.. kernels]));
        Fault = fault;
    }

    /// <summary>The injected fault, which is null except in tests.</summary>
    public KernelFault? Fault { get; }

    /// <summary>The usable paths by function, simplest first.</summary>
    public IReadOnlyList<KernelPath> Paths { get; }

    /// <summary>One message for each path that failed its self-test or could not be loaded.</summary>
    public IReadOnlyList<string> Warnings { get; }

    /// <summary>The best path of <see cref="HashFunction.Baseline"/>, which describes this machine.</summary>
    public KernelPath Baseline { get; }

    /// <summary>Returns the path with the highest throughput when all lanes are busy.</summary>
    public KernelPath BestOf(HashFunction function) =>
        Paths.Where(path => path.Function == function).MaxBy(path => path.IterationsPerSecond)!;

    /// <summary>Returns the plan for uploads. It always includes the single-message kernel, even if a path is forced.</summary>
    public LanePlan<MessageKernel> MessagePlanOf(HashFunction function) => new(KernelCalibration.SelectFastest(
        Paths.Where(path => path.Function == function).SelectMany(path => path.MessageKernels).Append(function.Stream)));

    public ChainLanes CreateLanes(HashFunction function) => new(_plans[function], Fault);

    /// <summary>Detects, self-tests and calibrates the paths that this machine supports.</summary>
    /// <param name="forcedPath">The only path to use, or null for all.</param>
    /// <param name="fault">Optional fault injection for tests.</param>
    /// <exception cref="PlatformNotSupportedException">The forced path is unusable, or all paths are.</exception>
    public static KernelCatalog Create(string? forcedPath, KernelFault? fault = null)
    {
        List<string> warnings = [];
        foreach (MessageKernel kernel in HashFunction.All.SelectMany(function => function.Streams))
        {
            // HashFunction.Stream skips a wrong kernel, but has nowhere to report it.
            if (kernel.SelfTest() is { } failure)
            {
                warnings.Add($"hash kernel for one message is disabled: {failure} of {kernel.Function.Title}");
            }
        }

        return Create(forcedPath, [.. HashFunction.All.SelectMany(function => function.FindPaths(warnings))], warnings, fault);
    }

    /// <summary>Takes the candidate paths as an argument, so that tests can inject a broken one.</summary>
    internal static KernelCatalog Create(
        string? forcedPath, IReadOnlyList<KernelPath> found, List<string> warnings, KernelFault? fault = null)
    {
        if (forcedPath is not null && !Names.Contains(forcedPath))
        {
            throw new PlatformNotSupportedException(
                $"There is no hash kernel \"{forcedPath}\". Choose one of {string.Join(", ", Names)}.");
        }

        if (forcedPath is not null && !found.Any(path => path.Name == forcedPath))
        {
            throw Unusable(forcedPath, warnings);
        }

        KernelPath[] usable =
            [.. found.GroupBy(path => path.Function).SelectMany(paths => SelectUsable(paths, forcedPath, warnings))];
        KernelCalibration.Measure(
            [.. usable.SelectMany(path => path.All).Union(HashFunction.All.Select(function => function.Stream))]);
        IEnumerable<KernelPath> chosen = usable.Select(
            path => path with { Kernels = KernelCalibration.SelectForChains(path.Kernels, KernelCalibration.MinRegisters) });
        return new KernelCatalog([.. chosen], warnings, fault);
    }

    /// <summary>Returns the paths of one function that pass their self-tests.</summary>
    private static List<KernelPath> SelectUsable(IEnumerable<KernelPath> paths, string? forcedPath, List<string> warnings)
    {
        // Instructions such as armsha512 exist for one function only, and forcing them does not restrict the others.
        bool isForced = paths.Any(path => path.Name == forcedPath);
        List<KernelPath> usable = [];
        foreach (KernelPath path in paths.Where(path => !isForced || path.Name == forcedPath))
        {
            if (path.All.Select(kernel => kernel.SelfTest()).FirstOrDefault(failure => failure is not null) is { } failure)
            {
                warnings.Add($"hash kernel {path.Name} is disabled: {failure} of {path.Function.Title}");
                continue;
            }

            usable.Add(path);
        }

        if (usable.Count == 0)
        {
            throw Unusable(isForced ? forcedPath : null, warnings);
        }

        return usable;
    }

    private static PlatformNotSupportedException Unusable(string? forcedPath, List<string> warnings)
    {
        string kernel = forcedPath is null ? "any hash kernel" : $"the hash kernel {forcedPath}";
        string reason = warnings.Count > 0 ? string.Join("; ", warnings) : "the CPU does not support it";
        return new PlatformNotSupportedException($"This machine cannot use {kernel}: {reason}.");
    }
}
