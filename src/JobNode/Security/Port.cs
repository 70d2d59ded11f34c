using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Security;

/// <summary>The connection feature with which each listener marks its connections.</summary>
internal sealed class Port
{
    private Port()
    {
    }

    public static Port Api { get; } = new();

    public static Port Cluster { get; } = new();

    public static Port Of(HttpContext http) => http.Features.GetRequiredFeature<Port>();
}
