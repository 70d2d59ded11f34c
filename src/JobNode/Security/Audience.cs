namespace JobNode.Security;

/// <summary>Who may call an endpoint. The first two call the API port, and the others the cluster port.</summary>
internal enum Audience
{
    /// <summary>Anybody.</summary>
    Public,

    /// <summary>A client with a valid token, if the cluster has tokens. <see cref="AllowAttribute.Scope"/> may narrow that.
    /// </summary>
    Client,

    /// <summary>Whoever has passed the cluster port's TLS handshake, if there is one, but has yet to show the join token.
    /// </summary>
    UnprovenNode,

    /// <summary>A node with this cluster's credentials, even if it belongs to another cluster.</summary>
    NodeOfAnyCluster,

    /// <summary>A node of this cluster.</summary>
    Node,

    /// <summary>A node of this cluster whose certificate, if it is enrolled, says that it may vote.</summary>
    Voter,
}

/// <summary>The endpoint metadata that declares an <see cref="Security.Audience"/>. A node does not start if an endpoint lacks
/// it.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class AllowAttribute(Audience audience) : Attribute
{
    public Audience Audience => audience;

    /// <summary>The scope that a client needs (enqueue, pull or admin), or null for none. The admin scope implies all others.
    /// </summary>
    public string? Scope { get; init; }

    /// <summary>Whether a client needs a token even if anonymous callers have the scope.</summary>
    public bool NeedsToken { get; init; }
}

internal static class AudienceExtensions
{
    extension(HttpContext http)
    {
        /// <summary>The endpoint's declaration; null if no endpoint has the request's path and method.</summary>
        public AllowAttribute? Allowed => http.GetEndpoint()?.Metadata.GetMetadata<AllowAttribute>();

        public bool IsForNodes => http.Allowed?.Audience is not (null or Audience.Public or Audience.Client);
    }

    public static T Allow<T>(this T endpoint, Audience audience)
        where T : IEndpointConventionBuilder => endpoint.WithMetadata(new AllowAttribute(audience));

    /// <summary>Allows the clients that have this scope.</summary>
    public static T RequireScope<T>(this T endpoint, string scope, bool needsToken = false)
        where T : IEndpointConventionBuilder =>
        endpoint.WithMetadata(new AllowAttribute(Audience.Client) { Scope = scope, NeedsToken = needsToken });
}
