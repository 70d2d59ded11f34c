using System.Security.Cryptography.X509Certificates;

namespace JobNode.Client.Http;

/// <summary>How to reach a cluster, once the options or flags are parsed.</summary>
internal sealed record ConnectionSettings
{
    /// <summary>The addresses that the user gave, or else those of the login; at least one.</summary>
    public required IReadOnlyList<Uri> Nodes { get; init; }

    public string? Token { get; init; }

    /// <summary>Supplies the token after a 401: its file is read again, or it was withheld until then. Null otherwise.</summary>
    public Func<string>? ReadToken { get; init; }

    /// <summary>The only CAs to trust; null for those of the machine.</summary>
    public X509Certificate2Collection? CaCertificates { get; init; }

    /// <summary>The caller's own client, which the connection does not dispose.</summary>
    public HttpClient? HttpClient { get; init; }

    /// <summary>The login that has supplied the CA, or null.</summary>
    public SavedLogin? Login { get; init; }

    /// <summary>Null unless the login is a user's.</summary>
    public SavedNodes? SavedNodes { get; init; }

    /// <summary>Whether <see cref="Nodes"/> come from <see cref="SavedNodes"/>, and so change with the cluster.</summary>
    public bool UsesSavedNodes { get; init; }

    /// <summary>A sentence that ends errors: which login is used, or why one is not.</summary>
    public string? Origin { get; init; }

    /// <summary>Whether <see cref="Origin"/> says how to get this machine's node back, so no error suggests a new one.</summary>
    public bool HasLostNode { get; init; }

    /// <summary>Repeats the lookup, if the named nodes may only have been down when a login was passed over.</summary>
    public Func<Task<ConnectionSettings>>? FindLogin { get; init; }

    public required SettingNames Names { get; init; }

    public required Action<string> Warn { get; init; }

    public required TimeProvider Time { get; init; }
}
