using JobNode.Api;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>
/// Decides after routing whether a connection may reach an endpoint, by the <see cref="ListenerKind"/> of the one and the
/// <see cref="Audience"/> of the other. It never looks at a path, which can be spelled in many ways. If the endpoint is for
/// clients, <see cref="ApiTokens"/> then checks the caller's token and scope.
/// </summary>
internal static class AccessControl
{
    private const string WrongPort =
        "This is the port for the other nodes of the cluster. Clients must use the API port (5000 by default).";

    public static void UseAccessControl(this WebApplication app)
    {
        var certificates = app.Services.GetRequiredService<Certificates>();
        app.Use((http, next) => FindWrongEntrance(http) is { } refusal ? refusal.ExecuteAsync(http) : next(http));

        // A forwarded request comes from a node too.
        static bool NeedsProof(HttpContext http) =>
            ListenerKind.Of(http) == ListenerKind.Cluster && http.Allowed?.Audience != Audience.UnprovenNode;

        app.UseWhen(NeedsProof, nodes =>
        {
            nodes.Use(app.Services.GetRequiredService<JoinToken>().CheckAsync);
            nodes.Use(app.Services.GetRequiredService<Revocation>().CheckAsync);
            nodes.Use(CheckVoterAsync);
            nodes.Use(app.Services.GetRequiredService<ClusterIdentity>().CheckAsync);
            nodes.Use(app.Services.GetRequiredService<AddressLearner>().ObserveAsync);
        });

        // A compute-only node that could call the voters' endpoints could forge a log, and in it an invitation that gets it the
        // signing key. So these need the certificate of a node that may vote.
        Task CheckVoterAsync(HttpContext http, RequestDelegate next) =>
            http.Allowed?.Audience == Audience.Voter && !certificates.MayVote(http.Features.Get<NodeIdentity>())
                ? Problems.Forbidden("A compute-only node takes no part in raft.").ExecuteAsync(http)
                : next(http);
    }

    /// <summary>Call this after the last endpoint has been mapped.</summary>
    /// <exception cref="InvalidOperationException">An endpoint does not say who may call it.</exception>
    public static void RequireAudiences(this IEndpointRouteBuilder routes)
    {
        string[] undeclared =
        [
            .. routes.DataSources.SelectMany(source => source.Endpoints)
                .Where(endpoint => endpoint.Metadata.GetMetadata<AllowAttribute>() is null)
                .Select(endpoint => $"{endpoint.DisplayName}"),
        ];
        if (undeclared.Length > 0)
        {
            throw new InvalidOperationException(
                $"These endpoints do not say who may call them: {string.Join(", ", undeclared)}. Declare the audience of each "
                + "with Allow or RequireScope.");
        }
    }

    /// <summary>Clients come through the API port, their own node's or one that forwards them. Nodes call the cluster port.
    /// </summary>
    private static Problem? FindWrongEntrance(HttpContext http)
    {
        bool isFromClient = ListenerKind.Of(http) == ListenerKind.Api || Caller.Of(http).IsForwarded;
        if (isFromClient)
        {
            return http.IsForNodes ? Problems.PathUnknown() : null;
        }

        if (http.IsForNodes)
        {
            return null;
        }

        // A newer node takes 404 to mean that this version lacks the gRPC method.
        bool isGrpc = http.Request.ContentType?.StartsWith("application/grpc", StringComparison.OrdinalIgnoreCase) == true;
        return isGrpc ? Problems.PathUnknown() : Problems.RequestMalformed(WrongPort);
    }
}
