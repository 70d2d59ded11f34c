using JobNode.Runtime;
using JobNode.Security;
using JobNode.Security.Enrollment;

namespace JobNode.Api;

/// <summary>Makes a halted node refuse requests for jobs at once, and with the cause. They would otherwise time out.</summary>
internal static class HaltedNode
{
    /// <summary>Returns a group for the routes that a halted node refuses.</summary>
    public static RouteGroupBuilder MapJobGroup(this IEndpointRouteBuilder routes) =>
        routes.MapGroup("").WithMetadata(new JobRoute());

    public static bool IsJobRoute(this HttpContext http) => http.GetEndpoint()?.Metadata.GetMetadata<JobRoute>() is not null;

    public static void UseHaltCheck(this IApplicationBuilder app)
    {
        var conditions = app.ApplicationServices.GetRequiredService<NodeConditions>();
        app.Use((http, next) =>
        {
            if (conditions.Halt is { } halt && http.IsJobRoute())
            {
                return Problems.NotReady(halt.Reason).ExecuteAsync(http);
            }

            return next(http);
        });
    }

    /// <summary>
    /// Adds middleware that makes a revoked node refuse requests, except public ones and those of its local user. Such a node no
    /// longer learns which tokens were removed, and its clients should go to another node.
    /// </summary>
    public static void UseRevocationCheck(this IApplicationBuilder app)
    {
        var revocation = app.ApplicationServices.GetRequiredService<Revocation>();
        var tokens = app.ApplicationServices.GetRequiredService<AcceptedTokens>();
        app.Use((http, next) =>
        {
            bool isRefused = revocation.IsRevoked
                && http.Allowed?.Audience != Audience.Public
                && !tokens.IsLocal(ApiTokens.BearerOf(http));
            return isRefused ? Problems.NodeRemoved().ExecuteAsync(http) : next(http);
        });
    }

    private sealed class JobRoute;
}
