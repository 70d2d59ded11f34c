namespace JobNode.Scheduler.Eta;

/// <summary>Estimated start and end, in seconds from now; NaN if unknown.</summary>
internal readonly record struct JobEta(double Start, double End)
{
    public static readonly JobEta Unknown = new(double.NaN, double.NaN);

    /// <summary>
    /// The smoothing time constant: this many seconds, or this fraction of the time left if that is less, so that the ETA
    /// converges before the job ends.
    /// </summary>
    private const double SmoothingSeconds = 30;
    private const double SmoothingFraction = 0.25;

    /// <summary>A change beyond both limits is real (for example, a node was lost) and is not smoothed.</summary>
    private const double JitterFraction = 0.2;
    private const double JitterSeconds = 5;

    /// <summary>The start, but not in the past; null if it is unknown.</summary>
    public double? SecondsToStart => double.IsNaN(Start) ? null : Math.Max(0, Start);

    /// <summary>The end, but not in the past; null if it is unknown.</summary>
    public double? SecondsToEnd => double.IsNaN(End) ? null : Math.Max(0, End);

    /// <summary>The same ETA as seen the given number of seconds later.</summary>
    public JobEta After(double seconds) => new(Start - seconds, End - seconds);

    /// <summary>Moves gradually from the previous ETA to this one, so that users see a steady countdown.</summary>
    /// <param name="previous">The previous ETA, also in seconds from now.</param>
    /// <param name="age">The age of the previous ETA, in seconds.</param>
    public JobEta Smooth(JobEta previous, double age) =>
        new(Approach(Start, previous.Start, age), Approach(End, previous.End, age));

    private static double Approach(double time, double previous, double age)
    {
        double change = time - previous;
        double duration = Math.Clamp(SmoothingFraction * time, 1, SmoothingSeconds);
        bool isJitter = Math.Abs(change) <= Math.Max(JitterSeconds, JitterFraction * time);
        return isJitter ? previous + (change * Math.Min(1, age / duration)) : time;
    }
}
