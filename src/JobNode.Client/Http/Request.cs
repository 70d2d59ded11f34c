namespace JobNode.Client.Http;

/// <summary>A request to the API, which can be sent more than once.</summary>
/// <param name="Method">The HTTP method.</param>
/// <param name="Path">The path and the query, escaped.</param>
internal sealed record Request(HttpMethod Method, string Path)
{
    /// <summary>Must be in memory.</summary>
    public HttpContent? Body { get; init; }

    public string? IdempotencyKey { get; init; }

    /// <summary>The value of the header <c>Prefer</c>.</summary>
    public string? Preference { get; init; }

    /// <summary>The time for the whole exchange. The default is longer than any long poll that a client makes.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>Whether this is an upload or download. Its timeout is long, so its node is probed meanwhile.</summary>
    public bool IsTransfer { get; init; }

    /// <summary>Whether to close the connection afterwards, so that a load balancer picks a node again.</summary>
    public bool ClosesConnection { get; init; }

    /// <summary>Whether a second copy is harmless, even if the first took effect.</summary>
    public bool IsRepeatable => Method == HttpMethod.Get || IdempotencyKey is not null;

    public static Request Get(string path) => new(HttpMethod.Get, path);

    /// <summary>Returns a parameter to append to a query, or nothing if the value is null.</summary>
    public static string Parameter(string name, string? value) => value is null ? "" : $"&{name}={Uri.EscapeDataString(value)}";
}
