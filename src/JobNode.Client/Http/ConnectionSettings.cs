using System.Security.Cryptography.X509Certificates;

namespace JobNode.Client.Http;

/// <summary>How to reach a cluster, once the options or flags are parsed.</summary>
internal sealed record ConnectionSettings
{
    /// <summary>The addresses that the user gave; at least one.</summary>
    public required IReadOnlyList<Uri> Nodes { get; init; }

    public string? Token { get; init; }

    /// <summary>Reads the token's file again. Null if the token did not come from a file that can be read twice.</summary>
    public Func<string>? ReadToken { get; init; }

    /// <summary>The only CAs to trust; null for those of the machine.</summary>
    public X509Certificate2Collection? CaCertificates { get; init; }

    /// <summary>The caller's own client, which the connection does not dispose.</summary>
    public HttpClient? HttpClient { get; init; }

    /// <summary>A sentence that ends every error, if the settings are from a <see cref="SavedLogin"/>.</summary>
    public string? Origin { get; init; }

    /// <summary>Follows <see cref="Origin"/> if a node does not answer.</summary>
    public string? UnreachableAdvice { get; init; }

    public required SettingNames Names { get; init; }

    public required Action<string> Warn { get; init; }

    public required TimeProvider Time { get; init; }
}
