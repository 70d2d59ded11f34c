namespace JobNode.Hashing;

/// <summary>Measures kernels against each other, in a few milliseconds and on a noisy machine.</summary>
/// <remarks>
/// The kernels take turns in many short rounds. An interruption spoils single samples, which medians ignore. A change of the
/// clock frequency, or a busy neighbour, scales whole rounds, so each sample is divided by the slowdown of its round (one sweep
/// of Tukey's median polish). The best sample would not do: one lucky moment would decide.
/// </remarks>
internal static class KernelSpeeds
{
    private const int Rounds = 25;

    /// <summary>30 to 80 µs: long against the cost of a call, and short against a time slice.</summary>
    private const int BlocksPerSample = 512;
    private const int StepsMax = 192;

    /// <summary>Sets <see cref="Kernel.SecondsPerStep"/>.</summary>
    public static void Measure(IReadOnlyList<Kernel> kernels)
    {
        double[] seconds = Estimate(Sample(kernels));
        for (int i = 0; i < kernels.Count; i++)
        {
            kernels[i].SecondsPerStep = seconds[i];
        }
    }

    /// <summary>Returns the seconds per step of each kernel, by round.</summary>
    public static double[][] Sample(IReadOnlyList<Kernel> kernels) =>
    [
        .. Enumerable.Range(0, Rounds).Select(_ => kernels
            .Select(kernel => kernel.Time(Math.Min(StepsMax, BlocksPerSample / kernel.Lanes)))
            .ToArray()),
    ];

    /// <summary>Returns each kernel's seconds per step in an undisturbed round.</summary>
    public static double[] Estimate(double[][] rounds)
    {
        const double Median = 0.5;
        const double Undisturbed = 0.1;
        int[] kernels = [.. Enumerable.Range(0, rounds[0].Length)];
        double[] typical = [.. kernels.Select(kernel => Quantile(rounds.Select(round => round[kernel]), Median))];
        double[] slowdowns =
            [.. rounds.Select(round => Quantile(kernels.Select(kernel => round[kernel] / typical[kernel]), Median))];
        double least = Quantile(slowdowns, Undisturbed);
        return
        [
            .. kernels.Select(kernel => least * Quantile(rounds.Select((round, i) => round[kernel] / slowdowns[i]), Median)),
        ];
    }

    /// <summary>Keeps the fastest kernel of each width, up to the width with the highest throughput.</summary>
    /// <returns>The kernels from the narrowest to the widest.</returns>
    public static T[] Choose<T>(IEnumerable<T> kernels)
        where T : Kernel
    {
        T[] fastest =
            [.. kernels.GroupBy(kernel => kernel.Lanes).Select(alike => alike.MinBy(kernel => kernel.SecondsPerStep)!)];
        int lanes = fastest.MaxBy(kernel => kernel.IterationsPerSecond)?.Lanes ?? 0;
        return [.. fastest.Where(kernel => kernel.Lanes <= lanes).OrderBy(kernel => kernel.Lanes)];
    }

    private static double Quantile(IEnumerable<double> values, double share)
    {
        double[] sorted = [.. values];
        Array.Sort(sorted);
        return sorted[(int)(share * (sorted.Length - 1))];
    }
}
