namespace JobNode.Api;

/// <summary>Marks the quick endpoints, such as health checks, that a port still serves when it has too many connections.
/// </summary>
internal static class OverflowRoute
{
    public static T ServeOnOverflow<T>(this T endpoint)
        where T : IEndpointConventionBuilder => endpoint.WithMetadata(new Marker());

    public static bool IsServedOnOverflow(this HttpContext http) =>
        http.GetEndpoint()?.Metadata.GetMetadata<Marker>() is not null;

    private sealed class Marker;
}
