using System.Globalization;

namespace JobNode.Api;

/// <summary>Times as the API shows them: ISO 8601 in UTC, with milliseconds.</summary>
internal static class IsoTime
{
    /// <remarks>This builds on the standard format "s", which is several times as fast as a custom one.</remarks>
    public static string Format(long unixMs) => string.Create(
        CultureInfo.InvariantCulture, $"{DateTimeOffset.FromUnixTimeMilliseconds(unixMs).UtcDateTime:s}.{unixMs % 1000:D3}Z");
}
