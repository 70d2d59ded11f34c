namespace JobNode.Scheduler.Eta;

/// <summary>When something starts and ends, in seconds from now; not a number if unknown.</summary>
internal readonly record struct Times(double Start, double End)
{
    public static readonly Times Unknown = new(double.NaN, double.NaN);

    /// <summary>A change takes this many seconds, or this part of the time left if that is less, so that it is not too
    /// late.</summary>
    private const double SteadySeconds = 30;
    private const double SteadyShare = 0.25;

    /// <summary>A greater change is a real one, for example because a node was lost, and shows at once.</summary>
    private const double SmallShare = 0.2;
    private const double SmallSeconds = 5;

    /// <summary>Null if unknown.</summary>
    public double? SecondsToStart => double.IsNaN(Start) ? null : Math.Max(0, Start);

    /// <summary>Null if unknown.</summary>
    public double? SecondsToEnd => double.IsNaN(End) ? null : Math.Max(0, End);

    /// <summary>The same times, some seconds later.</summary>
    public Times After(double seconds) => new(Start - seconds, End - seconds);

    /// <summary>Changes what was shown before only little by little, so that people see an even countdown.</summary>
    /// <param name="shown">What was shown before, also in seconds from now.</param>
    /// <param name="age">When that was, in seconds.</param>
    public Times Steady(Times shown, double age) => new(Follow(Start, shown.Start, age), Follow(End, shown.End, age));

    private static double Follow(double time, double shown, double age)
    {
        double change = time - shown;
        double duration = Math.Clamp(SteadyShare * time, 1, SteadySeconds);
        return Math.Abs(change) <= Math.Max(SmallSeconds, SmallShare * time)
            ? shown + (change * Math.Min(1, age / duration))
            : time;
    }
}
