using System.Globalization;
using System.Text.RegularExpressions;

namespace JobNode.Settings;

/// <summary>
/// Reads values as people write them, the same in flags, variables, queries and JSON. What could mean two things is refused, with
/// a hint that says how to write either: the end of a sentence without a full stop.
/// </summary>
internal static partial class InputParser
{
    /// <summary>A hundred years.</summary>
    public static readonly TimeSpan MaxDuration = TimeSpan.FromDays(36_500);

    /// <summary>All patterns take a time that grows with the text, so they need no limit. While other programs are busy, the
    /// simplest match may take seconds.</summary>
    public const int RegexTimeoutMs = Timeout.Infinite;

    /// <summary>Smaller sizes without a unit are refused: 400 hardly means 400 bytes.</summary>
    private const long MinUnitlessSize = 1 << 20;

    private static readonly string[] CountUnits = ["", "k", "M", "G", "T", "P", "E"];

    private static readonly Dictionary<string, double> TimeUnits = UnitTable(
        (0.001, "ms msec millisecond"),
        (1, "s sec second"),
        (60, "m min minute"),
        (3600, "h hr hour"),
        (86_400, "d day"),
        (604_800, "w week"));

    // A single letter is binary, as in systemd and Docker.
    private static readonly Dictionary<string, double> SizeUnits = UnitTable(
        (1, "b byte"),
        (1e3, "kb"),
        (1e6, "mb"),
        (1e9, "gb"),
        (1e12, "tb"),
        (1L << 10, "k ki kib"),
        (1L << 20, "m mi mib"),
        (1L << 30, "g gi gib"),
        (1L << 40, "t ti tib"));

    /// <summary>A whole number: 5000000, 5_000_000, 5M or 5e6.</summary>
    public static bool TryParseCount(string text, out ulong count, out string? hint)
    {
        hint = null;
        if (ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out count))
        {
            return true;
        }

        (string number, string unit) = Split(text);
        int power = Array.IndexOf(CountUnits, unit == "K" ? "k" : unit);
        if (!TryParseNumber(number, unit, out decimal value, out hint) || power < 0)
        {
            return false;
        }

        for (; power > 0 && value <= ulong.MaxValue; power--)
        {
            value *= 1000;
        }

        bool isValid = value <= ulong.MaxValue && value == decimal.Truncate(value);
        count = isValid ? (ulong)value : 0;
        return isValid;
    }

    /// <summary>A percentage, such as 0.1%, as a fraction from 0 to 1. A bare number is ambiguous, unless it is 0.</summary>
    public static bool TryParsePercent(string text, out double fraction, out string? hint)
    {
        (string number, string unit) = Split(text);
        bool isValid = decimal.TryParse(
            number, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out decimal percent)
            && percent <= 100 && (unit == "%" || (unit.Length == 0 && percent == 0));
        fraction = isValid ? (double)(percent / 100) : 0;
        hint = number.Contains(',') ? CommaHint(number, unit)
            : unit.Length == 0 && percent > 0 ? $"it has no unit, so write {number}%"
            : null;
        return isValid;
    }

    /// <summary>A time, such as 500ms, 90s, 1h30m or 7 days. A number without a unit means seconds. If it needs one, only 0 can
    /// do without.</summary>
    public static bool TryParseDuration(string text, bool needsUnit, out TimeSpan duration, out string? hint)
    {
        duration = default;
        double seconds = 0;
        int end = 0;
        text = text.Trim();
        do
        {
            (string number, string unit) = Split(text, ref end);
            if (!TryParseNumber(number, unit, out decimal value, out hint))
            {
                return false;
            }

            if (unit == "M")
            {
                hint = $"it could be minutes or months, so write {number}min, or days";
                return false;
            }

            if (unit.Length == 0 && (!needsUnit || value == 0) && seconds == 0)
            {
                seconds = (double)value;
            }
            else if (FindUnit(TimeUnits, unit) is { } unitSeconds)
            {
                seconds += (double)value * unitSeconds;
            }
            else
            {
                hint = unit.Length == 0 && end == text.Length
                    ? $"it has no unit, so write {number}s, {number}min, {number}h or {number}d"
                    : null;
                return false;
            }
        }
        while (end < text.Length);
        duration = seconds <= MaxDuration.TotalSeconds ? TimeSpan.FromSeconds(seconds) : default;
        return seconds <= MaxDuration.TotalSeconds;
    }

    /// <summary>A size in bytes, such as 64KiB, 10MB or 2G.</summary>
    public static bool TryParseSize(string text, out long bytes, out string? hint)
    {
        (string number, string unit) = Split(text);
        bytes = 0;
        if (!TryParseNumber(number, unit, out decimal value, out hint))
        {
            return false;
        }

        if (unit.Length == 0 && value is > 0 and < MinUnitlessSize)
        {
            hint = $"it has no unit, so write {number}MB, or {number}B for bytes";
            return false;
        }

        decimal? size = value * (decimal?)(unit.Length == 0 ? 1 : FindUnit(SizeUnits, unit));
        bytes = size <= long.MaxValue ? (long)size : 0;
        return size <= long.MaxValue;
    }

    /// <summary>True or false, yes or no, on or off, 1 or 0.</summary>
    public static bool TryParseBool(string text, out bool isOn)
    {
        string normalized = text.Trim().ToLowerInvariant();
        isOn = normalized is "true" or "yes" or "on" or "1";
        return isOn || normalized is "false" or "no" or "off" or "0";
    }

    /// <summary>
    /// A path. What exists is taken literally. Anything else must not have what is left over when no shell has read the text, or
    /// a node would start with a new, empty directory.
    /// </summary>
    public static bool TryParsePath(string text, out string path, out string? hint)
    {
        hint = null;
        if (Path.Exists(path = text) || Path.Exists(path = Unwrap(text)))
        {
            return true;
        }

        if (InvalidPathRegex().Match(path) is { Success: true } invalid)
        {
            string name = char.IsControl(invalid.Value[0]) ? "a control character" : invalid.Value.Trim();
            hint = $"it contains {name}, so write the plain path";
        }

        return path.Length > 0 && hint is null;
    }

    /// <summary>Writes a path or another word so that a shell reads it unchanged.</summary>
    public static string ShellQuote(string word) =>
        ShellSafeRegex().IsMatch(word) ? word : $"'{word.Replace("'", @"'\''", StringComparison.Ordinal)}'";

    /// <summary>
    /// Removes what files of variables and tokens have around a value: white space, Windows line ends, a byte order mark,
    /// quotation marks, and a comment. "#" starts a comment only between spaces, because a name may be "shop #1".
    /// </summary>
    public static string Unwrap(string text)
    {
        text = text.Trim().Trim('\uFEFF').Trim();
        return WrappedRegex().Match(text) is { Success: true } wrapped ? wrapped.Groups["value"].Value : text;
    }

    private static Dictionary<string, double> UnitTable(params (double Unit, string Names)[] units) => units
        .SelectMany(unit => unit.Names.Split(' ').Select(name => (name, unit.Unit)))
        .ToDictionary(StringComparer.OrdinalIgnoreCase);

    /// <summary>Names of units may be plural.</summary>
    private static double? FindUnit(Dictionary<string, double> units, string name) =>
        units.TryGetValue(name, out double unit) || units.TryGetValue(name.TrimEnd('s', 'S'), out unit) ? unit : null;

    private static (string Number, string Unit) Split(string text)
    {
        int end = 0;
        text = text.Trim();
        (string number, string unit) = Split(text, ref end);
        return end == text.Length ? (number, unit) : (text, "");
    }

    /// <summary>Takes a number and its unit from a place in the text, and moves that place behind them.</summary>
    private static (string Number, string Unit) Split(string text, ref int position)
    {
        Match match = NumberAndUnitRegex().Match(text, position);
        if (!match.Success)
        {
            position = text.Length;
            return (text, "");
        }

        position += match.Length;
        return (match.Groups["number"].Value, match.Groups["unit"].Value);
    }

    private static bool TryParseNumber(string text, string unit, out decimal number, out string? hint)
    {
        number = 0;
        hint = null;
        if (OneSeparatorRegex().Match(text) is { Success: true } ambiguous)
        {
            string decimals = ambiguous.Groups["decimals"].Value;
            string whole = ambiguous.Groups["whole"].Value;
            string asDecimal = $"{whole}.{decimals}".TrimEnd('0').TrimEnd('.');
            if (decimals.Length == 3 && whole is not "0")
            {
                hint = $"it could mean {whole}{decimals}{unit} or {asDecimal}{unit}, so write one of these";
                return false;
            }

            if (text.Contains(',', StringComparison.Ordinal))
            {
                hint = CommaHint(text, unit);
                return false;
            }
        }

        return decimal.TryParse(
            DigitGroupsRegex().IsMatch(text) ? string.Concat(text.Where(char.IsDigit)) : text,
            NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent,
            CultureInfo.InvariantCulture,
            out number) && number >= 0;
    }

    private static string CommaHint(string number, string unit) =>
        $"it has a comma, so write {number.Replace(',', '.')}{unit}";

    // In quotation marks, or followed by a comment, or both.
    [GeneratedRegex(
        """
        ^(?:(?<mark>["'])(?<value>.*?)\k<mark>(?:\s+\#(?:\s.*)?)?|(?<value>.+?)(?<=\S)\s+\#(?:\s.*)?)$
        """,
        RegexOptions.ExplicitCapture | RegexOptions.Singleline | RegexOptions.IgnorePatternWhitespace,
        RegexTimeoutMs)]
    private static partial Regex WrappedRegex();

    // A space may separate the unit, and groups of three digits. An E is a unit unless digits follow.
    [GeneratedRegex(
        @"\G\s*(?<number>\.?\d[\d.,_'’]*(?:[ \u00A0\u2009\u202F]\d{3}(?!\d))*(?:[eE]\+?\d+)?)\s*(?<unit>%|\p{L}*)\s*",
        RegexOptions.ExplicitCapture,
        RegexTimeoutMs)]
    private static partial Regex NumberAndUnitRegex();

    [GeneratedRegex(@"^(?<whole>\d{1,3}|\d+(?=,))[.,](?<decimals>\d+)$", RegexOptions.ExplicitCapture, RegexTimeoutMs)]
    private static partial Regex OneSeparatorRegex();

    [GeneratedRegex(
        @"^\d{1,3}(?<gap>[.,_'’ \u00A0\u2009\u202F])\d{3}(\k<gap>\d{3})*$",
        RegexOptions.ExplicitCapture,
        RegexTimeoutMs)]
    private static partial Regex DigitGroupsRegex();

    [GeneratedRegex("""[\p{Cc}\\]|^["'“”„‘’]|["'“”„‘’]$|^~|\$[\w{(]|\s\#|://""", RegexOptions.None, RegexTimeoutMs)]
    private static partial Regex InvalidPathRegex();

    [GeneratedRegex(@"^[\w@%+=:,./-]+$", RegexOptions.None, RegexTimeoutMs)]
    private static partial Regex ShellSafeRegex();
}
