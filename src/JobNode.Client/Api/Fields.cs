using JobNode.Client.Http;

namespace JobNode.Client.Api;

/// <summary>Converts the fields of responses to the library's public types.</summary>
internal static class Fields
{
    public static T ToEnum<T>(string text)
        where T : struct, Enum =>
        Enum.TryParse(text, ignoreCase: true, out T value) ? value : throw Failures.OfUnexpectedJson($"'{text}' is unknown");

    /// <summary>The longest jobs take more time than a <see cref="TimeSpan"/> holds.</summary>
    public static TimeSpan? ToDuration(double? seconds) => seconds switch
    {
        null => null,
        _ when seconds >= TimeSpan.MaxValue.TotalSeconds => TimeSpan.MaxValue,
        _ => TimeSpan.FromSeconds(seconds.Value),
    };
}
