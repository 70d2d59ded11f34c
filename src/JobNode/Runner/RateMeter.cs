namespace JobNode.Runner;

/// <summary>
/// Measures a node's throughput and capacity. Throughput is a moving average over the last few seconds. Capacity is the rate with
/// all lanes busy: the kernel's speed at startup, scaled by how long recent calls actually took, which includes CPU time lost to
/// other processes. Measurements fade with time, so without new ones, the capacity returns to the speed at startup.
/// </summary>
/// <param name="fullAtStart">Iterations per second with all lanes of all threads busy.</param>
/// <param name="chainAtStart">Iterations per second of a single chain.</param>
/// <param name="threads">The number of hash threads.</param>
internal sealed class RateMeter(double fullAtStart, double chainAtStart, int threads)
{
    private const int MaxSamples = 9;

    /// <summary>
    /// The time constant of the exponential decay. A shorter one would make ETAs jump as other processes come and go.
    /// </summary>
    private const double DecaySeconds = 30;

    /// <summary>
    /// The time constant while the node hashes, but less than <see cref="MinSampledFraction"/> of the time is sampled. Its calls
    /// are then short and do not stall, which no measurement would ever show.
    /// </summary>
    private const double UnsampledDecaySeconds = 2;
    private const double MinSampledFraction = 0.1;

    /// <summary>
    /// Whatever the measurements lack of this time is assumed to run at the startup speed. It is a second per thread, but little
    /// enough for one busy thread to supply.
    /// </summary>
    private readonly double _warmupSeconds = Math.Min(threads, DecaySeconds / 4);

    private readonly Queue<(TimeSpan At, ulong Iterations)> _samples = new();
    private (TimeSpan At, ulong Iterations, TimeSpan Time, double ExpectedSeconds) _last;

    /// <summary>Decayed sums of the actual and expected durations of kernel calls, in seconds.</summary>
    private (double Actual, double Expected) _recent;

    /// <summary>The current speed as a fraction of the startup speed.</summary>
    public double RelativeRate { get; private set; } = 1;

    public double FullRate => fullAtStart * RelativeRate;

    public double ChainRate => chainAtStart * RelativeRate;

    public double Throughput { get; private set; }

    /// <param name="at">The current monotonic time.</param>
    /// <param name="work">Cumulative totals.</param>
    public void Sample(TimeSpan at, (ulong Iterations, TimeSpan Time, double ExpectedSeconds) work)
    {
        // A stalled call is missing from the total between its end and its thread's next exchange.
        TimeSpan time = work.Time > _last.Time ? work.Time : _last.Time;
        double actual = (time - _last.Time).TotalSeconds;
        double expected = work.ExpectedSeconds - _last.ExpectedSeconds;
        double elapsed = (at - _last.At).TotalSeconds;
        bool isUnsampled = work.Iterations > _last.Iterations && actual < MinSampledFraction * elapsed;
        double decay = Math.Exp(-elapsed / (isUnsampled ? UnsampledDecaySeconds : DecaySeconds));
        _recent = ((_recent.Actual * decay) + actual, (_recent.Expected * decay) + expected);
        double missing = Math.Max(0, _warmupSeconds - _recent.Actual);
        RelativeRate = (_recent.Expected + missing) / (_recent.Actual + missing);

        _last = (at, work.Iterations, time, work.ExpectedSeconds);
        _samples.Enqueue((at, work.Iterations));
        (TimeSpan firstAt, ulong first) = _samples.Peek();
        Throughput = at > firstAt ? (work.Iterations - first) / (at - firstAt).TotalSeconds : 0;
        if (_samples.Count >= MaxSamples)
        {
            _samples.Dequeue();
        }
    }
}
