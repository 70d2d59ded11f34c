namespace JobNode.Api.Limiting;

/// <summary>Endpoint metadata that tells a port's connection limits which routes differ from the usual.</summary>
internal sealed class RouteCost
{
    /// <summary>Such as a health check, which a port still serves when it has too many connections.</summary>
    public static readonly RouteCost Quick = new();

    /// <summary>Receives a job's data. A node serves only so many of these at once.</summary>
    public static readonly RouteCost Upload = new();

    public static RouteCost? Of(HttpContext http) => http.GetEndpoint()?.Metadata.GetMetadata<RouteCost>();
}
