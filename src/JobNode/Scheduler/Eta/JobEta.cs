namespace JobNode.Scheduler.Eta;

/// <summary>When something starts and ends, in seconds from now; not a number if unknown.</summary>
internal readonly record struct JobEta(double Start, double End)
{
    public static readonly JobEta Unknown = new(double.NaN, double.NaN);

    /// <summary>A change takes this many seconds, or this part of the time left if that is less, so that it is not too
    /// late.</summary>
    private const double SmoothingSeconds = 30;
    private const double SmoothingFraction = 0.25;

    /// <summary>A greater change is a real one, for example because a node was lost, and shows at once.</summary>
    private const double JitterFraction = 0.2;
    private const double JitterSeconds = 5;

    /// <summary>Null if unknown.</summary>
    public double? SecondsToStart => double.IsNaN(Start) ? null : Math.Max(0, Start);

    /// <summary>Null if unknown.</summary>
    public double? SecondsToEnd => double.IsNaN(End) ? null : Math.Max(0, End);

    /// <summary>The same times, some seconds later.</summary>
    public JobEta After(double seconds) => new(Start - seconds, End - seconds);

    /// <summary>Changes what was shown before only little by little, so that people see an even countdown.</summary>
    /// <param name="previous">What was shown before, also in seconds from now.</param>
    /// <param name="age">When that was, in seconds.</param>
    public JobEta Smooth(JobEta previous, double age) => new(Approach(Start, previous.Start, age), Approach(End, previous.End, age));

    private static double Approach(double time, double previous, double age)
    {
        double change = time - previous;
        double duration = Math.Clamp(SmoothingFraction * time, 1, SmoothingSeconds);
        return Math.Abs(change) <= Math.Max(JitterSeconds, JitterFraction * time)
            ? previous + (change * Math.Min(1, age / duration))
            : time;
    }
}
