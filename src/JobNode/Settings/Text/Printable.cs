using System.Text.RegularExpressions;

namespace JobNode.Settings.Text;

/// <summary>Makes text from users and peers safe to show on a terminal or to write to a log.</summary>
/// <remarks>A job may be named after any file, so names are stored as they are, and made safe only on their way out.</remarks>
internal static partial class Printable
{
    /// <summary>
    /// Returns one line that cannot move the cursor or reorder the text around it: control characters and Unicode's Bidi_Control
    /// characters become U+FFFD. The client libraries do the same.
    /// </summary>
    public static string Of(string text) => ControlRegex().Replace(text.ReplaceLineEndings(" "), "\uFFFD");

    /// <summary>Returns at most this many UTF-16 code units. A text that was cut ends with three dots.</summary>
    public static string Truncate(string text, int maxLength)
    {
        const string Dots = "...";
        if (text.Length <= maxLength)
        {
            return text;
        }

        int end = maxLength - Dots.Length;
        return string.Concat(text.AsSpan(0, char.IsLowSurrogate(text[end]) ? end - 1 : end), Dots);
    }

    /// <summary>Hides the user and password of an address. It may be malformed, so they extend to the last @.</summary>
    public static string WithoutPassword(string address) => UserInfoRegex().Replace(address, "${scheme}***@");

    /// <summary>Hides invitations, even damaged ones. Nothing else looks like one, so this suits any message.</summary>
    public static string WithoutInvitations(string text) => InvitationRegex().Replace(text, "${start}***");

    /// <summary>Also hides what looks like a token. So does a digest, or a file that is named after one.</summary>
    public static string WithoutSecrets(string text) => TokenRegex().Replace(WithoutInvitations(text), "${start}***");

    [GeneratedRegex(
        @"(?<start>jobnode-(node|compute-only|client)-)[\w-]{44,}", RegexOptions.ExplicitCapture, InputParser.RegexTimeoutMs)]
    private static partial Regex InvitationRegex();

    [GeneratedRegex("(?<start>[0-9a-fA-F]{4})[0-9a-fA-F]{28,}", RegexOptions.ExplicitCapture, InputParser.RegexTimeoutMs)]
    private static partial Regex TokenRegex();

    [GeneratedRegex(@"[\p{Cc}\u061C\u200E\u200F\u202A-\u202E\u2066-\u2069]", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex ControlRegex();

    [GeneratedRegex(
        @"^(?:(?<scheme>\s*\w+://)|[^:]*:).*@",
        RegexOptions.ExplicitCapture | RegexOptions.Singleline,
        InputParser.RegexTimeoutMs)]
    private static partial Regex UserInfoRegex();
}
