using System.Reflection;

namespace JobNode.Settings;

/// <summary>Where messages send their reader. A release is built with the MSBuild property <c>ManualUrl</c>.</summary>
internal static class Manual
{
    /// <summary>The URL of this release's source tree on the web; null in any other build.</summary>
    public static string? Url { get; } = typeof(Manual).Assembly.GetCustomAttributes<AssemblyMetadataAttribute>()
        .FirstOrDefault(metadata => metadata.Key == "ManualUrl")?.Value?.TrimEnd('/');

    /// <summary>Returns the full URL of a page in a release, and otherwise its path in a checkout.</summary>
    public static string Link(string page) => Url is null ? page : $"{Url}/{page}";
}
