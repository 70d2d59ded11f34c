using System.Globalization;
using System.Numerics;
using System.Text.RegularExpressions;
using JobNode.Client.Settings;

namespace JobNode.Settings;

/// <summary>
/// Lenient parsing of user input, shared by flags, environment variables, query strings and JSON. Ambiguous input is rejected
/// with a hint on how to disambiguate it. A hint is a clause without a final period, for use at the end of an error message.
/// </summary>
internal static partial class InputParser
{
    /// <summary>The longest duration is 100 years.</summary>
    public static readonly TimeSpan MaxDuration = TimeSpan.FromDays(36_500);

    /// <summary>
    /// The patterns need no timeout, because their running time is bounded by the input length. A timeout would also misfire
    /// under CPU contention, when even a trivial match can take seconds.
    /// </summary>
    public const int RegexTimeoutMs = Timeout.Infinite;

    /// <summary>Smaller sizes require a unit, since "400" is unlikely to mean 400 bytes.</summary>
    private const long MinUnitlessSize = 1 << 20;

    private static readonly string[] CountUnits = ["", "k", "M", "G", "T", "P", "E"];

    private static readonly Dictionary<string, double> TimeUnits = UnitTable(
        (0.001, "ms msec millisecond"),
        (1, "s sec second"),
        (60, "m min minute"),
        (3600, "h hr hour"),
        (86_400, "d day"),
        (604_800, "w week"),
        (365 * 86_400, "y yr year"));

    // Single-letter units are binary, as in systemd and Docker.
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

    /// <summary>Parses a non-negative integer, such as 5000000, 5_000_000, 5M, 5e6 or 2^32.</summary>
    public static bool TryParseCount(string text, out ulong count, out string? hint)
    {
        hint = null;
        if (ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out count))
        {
            return true;
        }

        if (text.Split(["^", "**"], StringSplitOptions.TrimEntries) is [var radix, var exponent])
        {
            return TryParsePower(radix, exponent, out count);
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

    /// <summary>Parses a percentage, such as 0.1%, into a fraction in [0, 1]. Bare numbers other than 0 are ambiguous.</summary>
    public static bool TryParsePercent(string text, out double fraction, out string? hint)
    {
        (string number, string unit) = Split(text);
        bool isNumber = decimal.TryParse(
            number, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out decimal percent);
        bool isBareZero = unit.Length == 0 && percent == 0;
        bool isValid = isNumber && percent <= 100 && (unit == "%" || isBareZero);
        fraction = isValid ? (double)(percent / 100) : 0;
        hint = null;
        if (number.Contains(','))
        {
            hint = CommaHint(number, unit);
        }
        else if (unit.Length == 0 && percent > 0)
        {
            hint = $"it has no unit, so write {number}%";
        }

        return isValid;
    }

    /// <summary>
    /// Parses a duration, such as 500ms, 90s, 1h30m or 7 days. A year has 365 days. A bare number means seconds, but if
    /// <paramref name="needsUnit"/> is set, only 0 may omit the unit.
    /// </summary>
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

            bool mayOmitUnit = seconds == 0 && (!needsUnit || value == 0);
            if (unit.Length == 0 && mayOmitUnit)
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

        bool isInRange = seconds <= MaxDuration.TotalSeconds;
        duration = isInRange ? TimeSpan.FromSeconds(seconds) : default;
        return isInRange;
    }

    /// <summary>Parses a size, such as 64KiB, 10MB or 2G, into bytes.</summary>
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

        double? unitBytes = unit.Length == 0 ? 1 : FindUnit(SizeUnits, unit);
        if (unitBytes is null)
        {
            return false;
        }

        decimal size = value * (decimal)unitBytes.Value;
        if (size > long.MaxValue)
        {
            return false;
        }

        bytes = (long)size;
        return true;
    }

    /// <summary>Parses true/false, yes/no, on/off or 1/0, ignoring case.</summary>
    public static bool TryParseBool(string text, out bool isOn)
    {
        string normalized = text.Trim().ToLowerInvariant();
        isOn = normalized is "true" or "yes" or "on" or "1";
        return isOn || normalized is "false" or "no" or "off" or "0";
    }

    /// <summary>
    /// Parses a path. An existing path is taken literally. Any other is rejected if it contains unexpanded shell syntax, such as
    /// ~ or $HOME, because the node would otherwise start with a new, empty data directory.
    /// </summary>
    public static bool TryParsePath(string text, out string path, out string? hint)
    {
        hint = null;
        path = text;
        if (Path.Exists(path))
        {
            return true;
        }

        path = PastedText.Unwrap(text);
        if (Path.Exists(path))
        {
            return true;
        }

        if (InvalidPathRegex().Match(path.Replace(Path.DirectorySeparatorChar, '/')) is { Success: true } invalid)
        {
            string name = char.IsControl(invalid.Value[0]) ? "a control character" : invalid.Value.Trim();
            hint = $"it contains {name}, so write the plain path";
        }

        return path.Length > 0 && hint is null;
    }

    private static bool TryParsePower(string radix, string exponent, out ulong count)
    {
        count = 0;
        if (!uint.TryParse(radix, NumberStyles.None, CultureInfo.InvariantCulture, out uint number)
            || !byte.TryParse(exponent, NumberStyles.None, CultureInfo.InvariantCulture, out byte power))
        {
            return false;
        }

        BigInteger value = BigInteger.Pow(number, power);
        count = ulong.CreateSaturating(value);
        return count == value;
    }

    private static Dictionary<string, double> UnitTable(params (double Unit, string Names)[] units) => units
        .SelectMany(unit => unit.Names.Split(' ').Select(name => (name, unit.Unit)))
        .ToDictionary(StringComparer.OrdinalIgnoreCase);

    /// <summary>Looks up a unit, accepting plurals.</summary>
    private static double? FindUnit(Dictionary<string, double> units, string name) =>
        units.TryGetValue(name, out double unit) || units.TryGetValue(name.TrimEnd('s', 'S'), out unit) ? unit : null;

    private static (string Number, string Unit) Split(string text)
    {
        int end = 0;
        text = text.Trim();
        (string number, string unit) = Split(text, ref end);
        return end == text.Length ? (number, unit) : (text, "");
    }

    /// <summary>Reads a number and its unit at <paramref name="position"/>, and advances the position past them.</summary>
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

        string digits = DigitGroupsRegex().IsMatch(text) ? string.Concat(text.Where(char.IsDigit)) : text;
        const NumberStyles Styles = NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
        return decimal.TryParse(digits, Styles, CultureInfo.InvariantCulture, out number) && number >= 0;
    }

    private static string CommaHint(string number, string unit) =>
        $"it has a comma, so write {number.Replace(',', '.')}{unit}";

    // Spaces may precede the unit and separate groups of three digits. "E" is a unit (exa) unless digits follow it.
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
}
