using JobNode.Jobs.Sharing;

namespace JobNode.Settings;

/// <summary>The values of <c>--recheck</c>: the length from which a chain of SHA-512 is computed twice.</summary>
internal static class RecheckThreshold
{
    public const ulong Default = 1_000_000_000_000;

    /// <summary>No chain is this long.</summary>
    public const ulong Never = ulong.MaxValue;

    public const string Expected = "a number of iterations from 100, such as 1e12, or never";

    /// <summary>The shortest chains are finished by the node that receives them, and never reach a runner.</summary>
    private const ulong Min = 100;

    /// <returns>Null if the text is invalid.</returns>
    public static ulong? Parse(string text, out string? hint)
    {
        hint = null;
        if (text.Equals("never", StringComparison.OrdinalIgnoreCase))
        {
            return Never;
        }

        return InputParser.TryParseCount(text, out ulong count, out hint) && count is >= Min and <= Limits.MaxIterations
            ? count
            : null;
    }

    public static string Format(ulong threshold) => threshold == Never ? "never" : $"{threshold}";
}
