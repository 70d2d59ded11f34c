namespace JobNode.Hashing;

/// <summary>Measures kernels against each other, in a few milliseconds and on a noisy machine.</summary>
/// <remarks>
/// The kernels take turns in many short rounds, so that a change of the clock frequency affects all alike. Each gets its mean
/// time, without the samples in which the thread was interrupted. The best sample would mislead: a busy sibling hyperthread slows
/// a kernel with an extra scalar chain by up to a third, and the others much less, and the node must live with that, too.
/// </remarks>
internal static class KernelCalibration
{
    private const int Rounds = 25;

    /// <summary>For about 2 ms after a core wakes up, kernels with a scalar lane are a quarter slower than later.</summary>
    private const int WarmUpRounds = 8;

    /// <summary>30 to 80 µs: long against the cost of a call, and short against a time slice.</summary>
    private const int BlocksPerSample = 512;
    private const int MaxSteps = 192;

    /// <summary>In multiples of the median. A shared core is less than twice as slow.</summary>
    private const double OutlierFactor = 2;

    /// <summary>Sets <see cref="Kernel.SecondsPerStep"/>.</summary>
    public static void Measure(IReadOnlyList<Kernel> kernels)
    {
        double[][] samples = [.. kernels.Select(_ => new double[WarmUpRounds + Rounds])];
        for (int round = 0; round < WarmUpRounds + Rounds; round++)
        {
            for (int i = 0; i < kernels.Count; i++)
            {
                samples[i][round] = kernels[i].MeasureStep(Math.Min(MaxSteps, BlocksPerSample / kernels[i].Lanes));
            }
        }

        for (int i = 0; i < kernels.Count; i++)
        {
            kernels[i].SecondsPerStep = Estimate(samples[i][WarmUpRounds..]);
        }
    }

    /// <summary>Returns the mean of the samples without interruptions.</summary>
    public static double Estimate(IReadOnlyCollection<double> samples)
    {
        double median = samples.Order().ElementAt(samples.Count / 2);
        return samples.Where(sample => sample <= OutlierFactor * median).Average();
    }

    /// <summary>Keeps the fastest kernel of each width, up to the width with the highest throughput.</summary>
    /// <returns>The kernels from the narrowest to the widest.</returns>
    public static T[] SelectFastest<T>(IEnumerable<T> kernels)
        where T : Kernel
    {
        T[] fastest =
            [.. kernels.GroupBy(kernel => kernel.Lanes).Select(sameWidth => sameWidth.MinBy(kernel => kernel.SecondsPerStep)!)];
        int lanes = fastest.MaxBy(kernel => kernel.IterationsPerSecond)?.Lanes ?? 0;
        return [.. fastest.Where(kernel => kernel.Lanes <= lanes).OrderBy(kernel => kernel.Lanes)];
    }
}
