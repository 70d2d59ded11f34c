using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Security;

/// <summary>The connection feature with which each listener marks its connections.</summary>
internal sealed class ListenerKind
{
    private ListenerKind()
    {
    }

    public static ListenerKind Api { get; } = new();

    public static ListenerKind Cluster { get; } = new();

    public static ListenerKind Of(HttpContext http) => http.Features.GetRequiredFeature<ListenerKind>();
}
