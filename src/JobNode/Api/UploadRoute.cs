namespace JobNode.Api;

/// <summary>Marks the routes that receive a job's data, of which a node serves only so many at once.</summary>
internal static class UploadRoute
{
    public static T CountAsUpload<T>(this T endpoint)
        where T : IEndpointConventionBuilder => endpoint.WithMetadata(new Marker());

    public static bool IsUploadRoute(this HttpContext http) => http.GetEndpoint()?.Metadata.GetMetadata<Marker>() is not null;

    private sealed class Marker;
}
