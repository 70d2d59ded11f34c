using System.Runtime.CompilerServices;

namespace JobNode.Client.Http;

/// <summary>Puts an ID or a name into the path of a URL, where it must not select another route.</summary>
internal static class PathSegment
{
    /// <summary>An empty segment names the list above it, and dot segments are resolved even if they are escaped.</summary>
    public static bool CanHold(string? text) => !string.IsNullOrWhiteSpace(text) && text is not ("." or "..");

    /// <exception cref="ArgumentException">No segment can hold the text.</exception>
    public static string Of(string text, [CallerArgumentExpression(nameof(text))] string? parameter = null)
    {
        ArgumentNullException.ThrowIfNull(text, parameter);
        return CanHold(text) ? Uri.EscapeDataString(text) : throw new ArgumentException(DescribeRefusal(text), parameter);
    }

    public static string DescribeRefusal(string text) => $"'{text}' cannot be an ID or a name in the path of a URL.";
}
