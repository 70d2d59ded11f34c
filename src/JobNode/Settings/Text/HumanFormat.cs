using System.Globalization;
using System.Numerics;

namespace JobNode.Settings.Text;

/// <summary>Formats numbers for display.</summary>
internal static class HumanFormat
{
    private const double Day = 86_400;
    private const double Year = 365.25 * Day;

    private static readonly string[] Units = ["", "k", "M", "G", "T", "P", "E"];

    /// <summary>Formats a number with an SI prefix, such as 12.3M.</summary>
    public static string Compact(double value)
    {
        int unit = 0;
        while (Math.Abs(value) >= 999.5 && unit < Units.Length - 1)
        {
            value /= 1000;
            unit++;
        }

        return value.ToString(unit == 0 ? "0" : "0.0", CultureInfo.InvariantCulture) + Units[unit];
    }

    /// <summary>Formats a duration, such as 45 s, 12 min, 3.5 h or 6 days.</summary>
    public static string Duration(double seconds) => seconds switch
    {
        < 90 => $"{Math.Ceiling(seconds):0} s",
        < 5400 => $"{seconds / 60:0} min",
        < 172_800 => (seconds / 3600).ToString("0.0", CultureInfo.InvariantCulture) + " h",
        _ => $"{Compact(seconds / 86_400)} days",
    };

    /// <summary>Like <see cref="Duration"/>, but rounds down, for a time that somebody relies on as a lower bound.</summary>
    public static string DurationFloor(double seconds) => seconds switch
    {
        < 1 => "less than a second",
        < 120 => $"{Math.Floor(seconds):0} s",
        < 5400 => $"{Math.Floor(seconds / 60):0} min",
        < 2 * Day => (Math.Floor(seconds / 360) / 10).ToString("0.0", CultureInfo.InvariantCulture) + " h",
        _ => $"{Math.Floor(seconds / Day):0} days",
    };

    public static string AwaitingRetry(long results) => $"{Count(results, "result awaits", "results await")} a retry";

    /// <summary>Spells a duration out exactly, such as "1 hour and 30 minutes".</summary>
    public static string InWords(TimeSpan time)
    {
        (int Amount, string Unit)[] parts =
        [
            (time.Days, "day"), (time.Hours, "hour"), (time.Minutes, "minute"), (time.Seconds, "second"),
            (time.Milliseconds, "millisecond"),
        ];
        return List([.. parts.Where(part => part.Amount > 0).Select(part => Count(part.Amount, part.Unit))]);
    }

    /// <summary>
    /// Formats an estimated duration, such as "about 20 s", "about 3 h" or "about 1.5 days". The steps are coarse, so the text
    /// stays the same while the estimate jitters by a few percent.
    /// </summary>
    public static string Estimate(double seconds) => seconds switch
    {
        < 55 => $"about {Coarse(Math.Max(5, seconds), finestStep: 5)} s",
        < 55 * 60 => $"about {Coarse(seconds / 60, finestStep: 1)} min",
        < 22.5 * 3600 => $"about {Coarse(seconds / 3600, finestStep: 0.5)} h",
        < 1.25 * Day => "about 1 day",
        < 350 * Day => $"about {Coarse(seconds / Day, finestStep: 0.5)} days",
        < 1.25 * Year => "about 1 year",
        < 100 * Year => $"about {Coarse(seconds / Year, finestStep: 0.5)} years",
        _ => "over 100 years",
    };

    /// <summary>Formats a percentage, such as 51.2%. Rounds down, so that only finished work shows 100%.</summary>
    public static string Percent(double fraction) =>
        (Math.Floor(fraction * 1000) / 10).ToString("0.0", CultureInfo.InvariantCulture) + "%";

    /// <summary>Formats a count with its noun, such as 1 job or 2 jobs.</summary>
    public static string Count<T>(T count, string singular, string? plural = null)
        where T : IBinaryInteger<T> => $"{count} {(count == T.One ? singular : plural ?? singular + "s")}";

    /// <summary>Lists up to <paramref name="max"/> names, such as "A, B and C", and counts the rest.</summary>
    public static string List(string[] names, int max = int.MaxValue, string conjunction = "and")
    {
        string[] items = names.Length <= max ? names : [.. names[..max], $"{names.Length - max} more"];
        return items.Length < 2 ? string.Concat(items) : $"{string.Join(", ", items[..^1])} {conjunction} {items[^1]}";
    }

    private static string Coarse(double value, double finestStep)
    {
        double step = Math.Max(finestStep, value switch { < 2 => 0.5, < 10 => 1, < 30 => 5, < 100 => 10, _ => 50 });
        return (Math.Round(value / step, MidpointRounding.AwayFromZero) * step).ToString("0.#", CultureInfo.InvariantCulture);
    }
}
