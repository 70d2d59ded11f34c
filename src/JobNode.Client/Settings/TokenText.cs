using System.Text.RegularExpressions;

namespace JobNode.Client.Settings;

/// <summary>Reads a token as people write it: alone, as a whole header, or as a line of a node's token file.</summary>
internal static partial class TokenText
{
    /// <summary>
    /// Parses a standalone token, or returns null if it is not a valid bearer token. The length is not limited, because a proxy's
    /// token may be longer than ours.
    /// </summary>
    public static string? Parse(string text)
    {
        string token = LineRegex().Match(PastedText.Unwrap(text)).Groups["token"].Value;
        return IsToken(token) ? token : null;
    }

    // A token has the b64token character set of RFC 6750, section 2.1.
    public static bool IsToken(string text) => text.Length > 0
        && text.All(static c => char.IsAsciiLetterOrDigit(c) || "-._~+/=".Contains(c, StringComparison.Ordinal));

    // Commas between scopes may be surrounded by spaces. The name starts at the first word that is not joined by a comma.
    [GeneratedRegex(
        """
        ^(?:(?:authorization:\s*)?bearer\s+)?["']?(?<token>[^\s"']+)["']?(?!\S)
        (?:\s+(?<scopes>(?>\w+(?:\s*[,;]\s*\w+)*))(?!\S))?(?<name>.*)$
        """,
        RegexOptions.ExplicitCapture | RegexOptions.IgnoreCase | RegexOptions.IgnorePatternWhitespace,
        Timeout.Infinite)]
    public static partial Regex LineRegex();
}
