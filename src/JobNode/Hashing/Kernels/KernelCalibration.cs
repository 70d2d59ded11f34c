using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing.Kernels;

/// <summary>Ranks kernels by speed within a few milliseconds, even on a noisy machine.</summary>
/// <remarks>
/// Kernels are interleaved over short rounds, so that frequency scaling affects them equally. Each is rated by its mean
/// time, excluding outliers. The minimum would mislead: on a busy machine, kernels with an extra scalar lane were measured to
/// slow down by up to a third and the others far less, and the node has to run under that load too.
/// </remarks>
internal static class KernelCalibration
{
    private const int Rounds = 6;

    /// <summary>
    /// A core stalls when it switches to wider registers, which made the first such kernel seem a third slower than it is. So a
    /// kernel takes several samples in a row, after one that is discarded.
    /// </summary>
    private const int SamplesPerTurn = 4;

    /// <summary>For a short-lived command.</summary>
    private const int BriefRounds = 3;
    private const int BriefSamplesPerTurn = 2;

    /// <summary>
    /// In units of work, 10 to 80 µs: long compared with the call overhead, and short compared with a scheduler time slice.
    /// </summary>
    private const int WorkPerSample = 512;
    private const int MaxSteps = 160;

    /// <summary>About 10 µs. Every command that hashes anything waits for these samples.</summary>
    private const int StreamSteps = 32;

    /// <summary>Samples above this multiple of the median count as preempted. Sharing a core costs less than 2x.</summary>
    private const double OutlierFactor = 2;

    /// <summary>Twice the lanes make every chain about half as fast, so they must raise the throughput by this factor.</summary>
    private const double MinGainPerDoubling = 1.1;

    public static int MinRegisters { get; } = X86Base.IsSupported ? MinRegistersOf(X86Base.CpuId) : 1;

    /// <summary>Sets <see cref="Kernel.SecondsPerStep"/>.</summary>
    public static void Measure(
        IReadOnlyList<Kernel> kernels, int rounds = Rounds, int samplesPerTurn = SamplesPerTurn, int maxSteps = MaxSteps)
    {
        List<double>[] samples = [.. kernels.Select(_ => new List<double>())];
        for (int round = 0; round <= rounds; round++)
        {
            foreach ((int i, Kernel kernel) in kernels.Index())
            {
                int steps = Math.Min(maxSteps, WorkPerSample * (int)kernel.Function.IterationsPerUnit / kernel.Lanes);
                kernel.MeasureStep(steps);
                for (int sample = 0; sample < samplesPerTurn; sample++)
                {
                    samples[i].Add(kernel.MeasureStep(steps));
                }
            }
        }

        // The first round is discarded: kernels with a scalar lane run about 25% slower for 2 ms after a core wakes up.
        foreach ((int i, Kernel kernel) in kernels.Index())
        {
            kernel.SecondsPerStep = Estimate(samples[i][samplesPerTurn..]);
        }
    }

    /// <summary>Returns the fastest single-message kernel that passes its self-test, or else the scalar reference.</summary>
    public static MessageKernel SelectStream(IReadOnlyList<MessageKernel> candidates)
    {
        MessageKernel[] correct = [.. candidates.Where(kernel => kernel.SelfTest() is null)];
        if (correct.Length == 0)
        {
            return new(candidates[0].Function, 1, 1, code: 0);
        }

        Measure(correct, BriefRounds, BriefSamplesPerTurn, StreamSteps);
        return SelectFastest(correct)[0];
    }

    /// <summary>Self-tests and briefly calibrates only one function's message kernels, for a short-lived command.</summary>
    public static LanePlan<MessageKernel> PlanMessages(HashFunction function)
    {
        MessageKernel[] kernels =
        [
            .. function.FindPaths([]).SelectMany(path => path.MessageKernels)
                .Where(kernel => kernel.Lanes > 1 && kernel.SelfTest() is null),
            function.Stream,
        ];
        Measure(kernels, BriefRounds, BriefSamplesPerTurn);
        return new(SelectFastest(kernels));
    }

    /// <summary>Returns the mean of the samples, excluding outliers.</summary>
    public static double Estimate(IReadOnlyCollection<double> samples)
    {
        double median = samples.Order().ElementAt(samples.Count / 2);
        return samples.Where(sample => sample <= OutlierFactor * median).Average();
    }

    /// <summary>Keeps the fastest kernel of each width, up to the width with the highest throughput.</summary>
    /// <returns>The selected kernels, ordered by increasing lane count.</returns>
    public static T[] SelectFastest<T>(IEnumerable<T> kernels)
        where T : Kernel => SelectUpToBest(kernels, kernel => kernel.IterationsPerSecond);

    /// <summary>
    /// Like <see cref="SelectFastest"/>, but one full register is the best width unless another is clearly faster. Half a
    /// register can measure as fast, and then loses a third as soon as the core's other hyperthread is busy.
    /// </summary>
    /// <param name="kernels">The calibrated kernels of one path.</param>
    /// <param name="minRegisters">See <see cref="MinRegistersOf"/>. It is ignored if no kernel is that wide.</param>
    public static LaneKernel[] SelectForChains(IReadOnlyList<LaneKernel> kernels, int minRegisters = 1)
    {
        int register = kernels.Max(kernel => kernel.VectorLanes);
        int minLanes = minRegisters > 1 && kernels[^1].Lanes >= minRegisters * register ? minRegisters * register : 1;
        return SelectUpToBest(kernels, kernel => kernel.Lanes < minLanes ? 0 : kernel.IterationsPerSecond / PenaltyOf(kernel));

        double PenaltyOf(Kernel kernel) => Math.Pow(MinGainPerDoubling, Math.Abs(Math.Log2((double)kernel.Lanes / register)));
    }

    /// <summary>
    /// Returns how many registers of chains a core needs to keep its vector units busy, as far as its model tells. From Zen 5 on,
    /// a vector instruction takes two cycles, so one register reaches only 63% of the limit. The calibration cannot see that
    /// while another hyperthread fills the gaps, and its choice lasts until the process ends.
    /// </summary>
    public static int MinRegistersOf(Func<int, int, (int Eax, int Ebx, int Ecx, int Edx)> cpuId)
    {
        const int Auth = 0x68747541; // The start of "AuthenticAMD".
        const int Zen5 = 0x1a;
        int signature = cpuId(1, 0).Eax;
        int family = ((signature >> 8) & 0xf) + ((signature >> 20) & 0xff);
        return cpuId(0, 0).Ebx == Auth && family >= Zen5 ? 2 : 1;
    }

    private static T[] SelectUpToBest<T>(IEnumerable<T> kernels, Func<T, double> score)
        where T : Kernel
    {
        T[] fastest =
            [.. kernels.GroupBy(kernel => kernel.Lanes).Select(sameWidth => sameWidth.MinBy(kernel => kernel.SecondsPerStep)!)];
        int lanes = fastest.MaxBy(score)?.Lanes ?? 0;
        return [.. fastest.Where(kernel => kernel.Lanes <= lanes).OrderBy(kernel => kernel.Lanes)];
    }
}
