namespace JobNode.Runner;

/// <summary>
/// Measures a node's throughput and capacity. Throughput is a moving average over the last few seconds. Capacity is the rate with
/// all lanes busy: the kernel's speed at startup, scaled by how long recent calls actually took, which includes CPU time lost to
/// other processes. An idle node keeps its last capacity.
/// </summary>
/// <param name="fullAtStart">Iterations per second with all lanes of all threads busy.</param>
/// <param name="chainAtStart">Iterations per second of a single chain.</param>
/// <param name="threads">The number of hash threads.</param>
internal sealed class RateMeter(double fullAtStart, double chainAtStart, int threads)
{
    private const int MaxSamples = 9;

    /// <summary>
    /// The time constant of the exponential decay, in seconds of hashing per thread. A shorter one would make ETAs jump as other
    /// processes come and go.
    /// </summary>
    private const double DecaySeconds = 30;

    /// <summary>Until each thread has hashed for this long, the missing time is assumed to run at the startup speed.</summary>
    private const double WarmupSeconds = 1;

    private readonly Queue<(TimeSpan At, ulong Iterations)> _samples = new();
    private (ulong Iterations, TimeSpan Time, double ExpectedSeconds) _last;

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
        double actual = (work.Time - _last.Time).TotalSeconds;
        double expected = work.ExpectedSeconds - _last.ExpectedSeconds;
        if (actual > 0)
        {
            double decay = Math.Exp(-actual / (DecaySeconds * threads));
            _recent = ((_recent.Actual * decay) + actual, (_recent.Expected * decay) + expected);
            double missing = Math.Max(0, (WarmupSeconds * threads) - _recent.Actual);
            RelativeRate = (_recent.Expected + missing) / (_recent.Actual + missing);
        }

        _last = work;
        _samples.Enqueue((at, work.Iterations));
        (TimeSpan firstAt, ulong first) = _samples.Peek();
        Throughput = at > firstAt ? (work.Iterations - first) / (at - firstAt).TotalSeconds : 0;
        if (_samples.Count >= MaxSamples)
        {
            _samples.Dequeue();
        }
    }
}
