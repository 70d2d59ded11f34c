using System.Text.RegularExpressions;

namespace JobNode.Client.Settings;

/// <summary>Cleans up a value that was copied into a variable or a file.</summary>
internal static partial class PastedText
{
    /// <summary>
    /// Strips what env files and token files leave around a value: whitespace, CRLF, a byte order mark, quotes and a trailing
    /// comment. "#" starts a comment only when surrounded by whitespace, because "shop #1" is a valid name.
    /// </summary>
    public static string Unwrap(string text)
    {
        text = text.Trim().Trim('\uFEFF').Trim();
        return WrappedRegex().Match(text) is { Success: true } wrapped ? wrapped.Groups["value"].Value : text;
    }

    // A value that is quoted, followed by a comment, or both.
    [GeneratedRegex(
        """
        ^(?:(?<mark>["'])(?<value>.*?)\k<mark>(?:\s+\#(?:\s.*)?)?|(?<value>.+?)(?<=\S)\s+\#(?:\s.*)?)$
        """,
        RegexOptions.ExplicitCapture | RegexOptions.Singleline | RegexOptions.IgnorePatternWhitespace,
        Timeout.Infinite)]
    private static partial Regex WrappedRegex();
}
