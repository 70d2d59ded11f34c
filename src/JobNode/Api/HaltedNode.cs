using JobNode.Runtime;

namespace JobNode.Api;

/// <summary>Makes a halted node refuse requests for jobs at once, and with the cause. They would otherwise time out.</summary>
internal static class HaltedNode
{
    /// <summary>Returns a group for the routes that a halted node refuses.</summary>
    public static RouteGroupBuilder MapJobGroup(this IEndpointRouteBuilder routes) =>
        routes.MapGroup("").WithMetadata(new JobRoute());

    public static void UseHaltCheck(this WebApplication app)
    {
        var lifetime = app.Services.GetRequiredService<NodeLifetime>();
        app.Use((http, next) =>
        {
            if (lifetime.HaltReason is { } reason && http.GetEndpoint()?.Metadata.GetMetadata<JobRoute>() is not null)
            {
                return Problems.NotReady(reason).ExecuteAsync(http);
            }

            return next(http);
        });
    }

    private sealed class JobRoute;
}
