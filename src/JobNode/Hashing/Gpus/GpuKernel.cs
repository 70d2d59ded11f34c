using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels.Generated;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Hashing.Gpus;

/// <summary>A kernel that is compiled for a device, self-tested and timed.</summary>
internal sealed class GpuKernel
{
    /// <summary>A longer launch would freeze a desktop, or be killed by its watchdog.</summary>
    public const double LaunchSeconds = 0.05;

    /// <summary>The chains of the largest lock, twice. No command would reach the rate of more lanes.</summary>
    private const int MaxLanes = 2 * TimeLock.MaxChains;

    /// <summary>More lanes make each chain slower, and a lock larger, so they must gain this much.</summary>
    private const double MinGain = 1.03;

    private const double MaxStepsPerLaunch = 1 << 24;

    private readonly IGpuDriver _driver;
    private readonly int _number;

    /// <summary>The numbers of lanes that were timed, in ascending order. The last has the highest throughput.</summary>
    private readonly List<(int Lanes, double SecondsPerStep)> _widths = [];

    /// <summary>How much longer a step takes than it did at first, as when another program shares the device.</summary>
    private double _slowdown = 1;

    /// <exception cref="GpuException">The kernel does not compile, or fails its self-test.</exception>
    public GpuKernel(IGpuDriver driver, GpuInfo device, HashFunction function, string name)
    {
        _driver = driver;
        _number = driver.Build(device.Number, SourceOf(function, name));
        Function = function;
        Name = name;
        SelfTest();
        Calibrate(device.ComputeUnits * OpenClDriver.GroupLanes);
    }

    public HashFunction Function { get; }

    public string Name { get; }

    /// <summary>The number of chains that fills the device.</summary>
    public int Lanes => _widths[^1].Lanes;

    public double IterationsPerSecond => RateOf(Lanes);

    /// <summary>Like <see cref="IterationsPerSecond"/>, but as of the last call that filled the device.</summary>
    public double RecentIterationsPerSecond => IterationsPerSecond / _slowdown;

    public static string[] NamesFor(GpuInfo device) => device.IsNvidia ? ["plain", "nvidia"] : ["plain"];

    public static string SourceOf(HashFunction function, string name) =>
        $"#define {name.ToUpperInvariant()}\n" + function.Kind switch
        {
            HashKind.Sha512 => OpenClKernels.Sha512,
            HashKind.Sha256 => OpenClKernels.Sha256,
        };

    /// <summary>
    /// Returns how many of these chains to compute at once. A launch takes as long as its fullest compute unit, so the chains
    /// beyond a width had better wait for their turn.
    /// </summary>
    public int Fit(int chains) => chains < _widths[0].Lanes ? chains : _widths.FindLast(width => width.Lanes <= chains).Lanes;

    /// <summary>The iterations per second of up to <see cref="Lanes"/> chains together, as timed at first.</summary>
    public double RateOf(int chains) => chains / WidthOf(chains).SecondsPerStep;

    /// <summary>The steps of one launch with this many lanes.</summary>
    public uint StepsPerLaunch(int chains) => ToSteps(WidthOf(chains).SecondsPerStep * _slowdown);

    /// <summary>Computes all steps of up to <see cref="Lanes"/> lanes in place.</summary>
    /// <returns>The seconds that the device took.</returns>
    public double Run(Memory<GpuLane> lanes)
    {
        (int width, double secondsPerStep) = WidthOf(lanes.Length);
        ulong steps = lanes.Span[0].Steps;
        bool isFull = lanes.Length == width && steps >= StepsPerLaunch(width);
        foreach (ref GpuLane lane in lanes.Span)
        {
            isFull &= lane.Steps == steps;
        }

        double seconds = _driver.Run(_number, lanes, StepsPerLaunch(lanes.Length));
        if (isFull)
        {
            _slowdown = seconds / (steps * secondsPerStep);
        }

        return seconds;
    }

    private static uint ToSteps(double secondsPerStep) => (uint)Math.Clamp(LaunchSeconds / secondsPerStep, 1, MaxStepsPerLaunch);

    private (int Lanes, double SecondsPerStep) WidthOf(int chains) => _widths.First(width => width.Lanes >= chains);

    /// <summary>The lanes differ in digest and steps, take several launches, and leave their last work group unfilled.</summary>
    private void SelfTest()
    {
        GpuLane[] before =
        [
            .. Enumerable.Range(0, OpenClDriver.GroupLanes + 3)
                .Select(lane => new GpuLane(Function.Hash(BitConverter.GetBytes(lane)), (ulong)lane % 19)),
        ];
        GpuLane[] after = [.. before];
        _driver.Run(_number, after, stepsPerLaunch: 7);
        Span<ulong> words = stackalloc ulong[HashFunction.StateWords];
        foreach ((int lane, (Digest512 start, ulong steps)) in before.Index())
        {
            Digest512 expected = default;
            Function.ReadWords(start.Bytes, words);
            Function.Advance(words, (long)steps);
            Function.WriteDigest(words, expected.Bytes);
            if (after[lane] != new GpuLane(expected, 0))
            {
                throw new GpuException($"lane {lane} of the self-test is wrong");
            }
        }
    }

    /// <param name="narrowest">One work group per compute unit. With fewer lanes, no chain is faster.</param>
    private void Calibrate(int narrowest)
    {
        // Launches grow gradually, since the device may be very slow. This also wakes it from its idle clock.
        uint steps = 4;
        double secondsPerStep = Time(narrowest, steps);
        while (2 * steps < ToSteps(secondsPerStep))
        {
            steps = Math.Min(16 * steps, ToSteps(secondsPerStep));
            secondsPerStep = Time(narrowest, steps);
        }

        for (int lanes = narrowest; lanes <= Math.Clamp(MaxLanes, narrowest, 4 * narrowest); lanes *= 2)
        {
            steps = ToSteps(secondsPerStep * lanes / narrowest);
            double seconds = Math.Min(Time(lanes, steps), Time(lanes, steps));
            if (_widths.Count == 0 || lanes / seconds > MinGain * IterationsPerSecond)
            {
                _widths.Add((lanes, seconds));
            }
        }
    }

    /// <returns>The seconds per step of one launch.</returns>
    private double Time(int lanes, uint steps) =>
        _driver.Run(_number, Enumerable.Repeat(new GpuLane(default, steps), lanes).ToArray(), steps) / steps;
}
