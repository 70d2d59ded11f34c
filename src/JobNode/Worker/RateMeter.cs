namespace JobNode.Worker;

/// <summary>
/// Measures a node's throughput and capacity. Throughput is averaged over the last seconds. Capacity is what all lanes would
/// achieve: the kernel's speed at start, corrected by the time that it has taken lately, also because of other programs. An idle
/// node keeps its capacity.
/// </summary>
/// <param name="fullAtStart">Iterations per second with all lanes of all threads busy.</param>
/// <param name="chainAtStart">Iterations per second of a single chain.</param>
/// <param name="threads">Number of hash threads.</param>
internal sealed class RateMeter(double fullAtStart, double chainAtStart, int threads)
{
    private const int MaxSamples = 9;

    /// <summary>
    /// Seconds of hashing per thread after which the weight of an old measurement drops to 1/e. If it were shorter, estimates
    /// would jump while other programs come and go.
    /// </summary>
    private const double DecaySeconds = 30;

    /// <summary>Until a thread has hashed for this long, the speed at start counts for the rest.</summary>
    private const double WarmupSeconds = 1;

    private readonly Queue<(TimeSpan At, ulong Iterations)> _samples = new();
    private (ulong Iterations, TimeSpan Time, double ExpectedSeconds) _last;

    /// <summary>How long the latest kernel calls of all threads have taken, and how long they should have.</summary>
    private (double Taken, double Expected) _recent;

    /// <summary>The current speed as a share of that at start.</summary>
    public double RelativeRate { get; private set; } = 1;

    public double Full => fullAtStart * RelativeRate;

    public double Chain => chainAtStart * RelativeRate;

    public double Now { get; private set; }

    /// <param name="at">The current time, from a monotonic clock.</param>
    /// <param name="work">Totals since the start.</param>
    public void Sample(TimeSpan at, (ulong Iterations, TimeSpan Time, double ExpectedSeconds) work)
    {
        double taken = (work.Time - _last.Time).TotalSeconds;
        double expected = work.ExpectedSeconds - _last.ExpectedSeconds;
        if (taken > 0)
        {
            double kept = Math.Exp(-taken / (DecaySeconds * threads));
            _recent = ((_recent.Taken * kept) + taken, (_recent.Expected * kept) + expected);
            double missing = Math.Max(0, (WarmupSeconds * threads) - _recent.Taken);
            RelativeRate = (_recent.Expected + missing) / (_recent.Taken + missing);
        }

        _last = work;
        _samples.Enqueue((at, work.Iterations));
        (TimeSpan firstAt, ulong first) = _samples.Peek();
        Now = at > firstAt ? (work.Iterations - first) / (at - firstAt).TotalSeconds : 0;
        if (_samples.Count >= MaxSamples)
        {
            _samples.Dequeue();
        }
    }
}
