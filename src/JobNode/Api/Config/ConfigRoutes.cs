using System.Text;
using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Api.Config;

/// <summary>Maps the routes that read and change the cluster's config, and has what they share.</summary>
internal static class ConfigRoutes
{
    private const int MaxNameLength = 64;

    public static void MapConfig(this IEndpointRouteBuilder routes)
    {
        RouteGroupBuilder onLeader = routes.MapGroup("")
            .AddEndpointFilter(RefuseBodyAsync)
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync);
        TokenEndpoints.Map(onLeader);
        ConfigEndpoints.Map(onLeader);
        InvitationEndpoints.Map(onLeader);
        EnrollmentEndpoints.Map(routes, onLeader);
    }

    /// <summary>The API addresses of the voters that are up, the leader first.</summary>
    public static string[] ListVoterApis(this ClusterView view, string leader) =>
    [
        .. (view.Report?.Members ?? []).Where(member => member is { IsVoter: true, IsUnreachable: false, ApiAddress: not "" })
            .Select(member => member.ApiAddress).Prepend(leader).Distinct(),
    ];

    /// <summary>Gives a token or an invitation the name and the scopes of a request.</summary>
    /// <exception cref="ProblemException">Either is missing or invalid.</exception>
    public static Grant WithClient(this Grant grant, string? name, string? scopes, AcceptedTokens accepted)
    {
        grant.Name = name?.Trim() ?? "";
        bool isValid = grant.Name.Length is > 0 and <= MaxNameLength && char.IsLetterOrDigit(grant.Name[0])
            && grant.Name.All(c => char.IsLetterOrDigit(c) || "-_.@ ".Contains(c, StringComparison.Ordinal));
        if (!isValid)
        {
            throw new ProblemException(Problems.ConfigInvalid(
                $"The client needs a name of up to {MaxNameLength} letters, digits, spaces and -_.@, which begins with a letter "
                + "or a digit."));
        }

        if (accepted.Find(grant.Name) is not null)
        {
            throw new ProblemException(
                Problems.ConfigInvalid("That is a token, and everybody can read a client's name: give a name, such as shop."));
        }

        grant.Scopes.Add(TokenFile.TryParseScopes(scopes ?? "")?.Distinct() ?? throw new ProblemException(Problems.ConfigInvalid(
            "The client needs scopes, separated by commas. They are enqueue, pull, priority, own and admin.")));
        return grant.Scopes.Contains("own") && grant.Scopes.Contains("admin")
            ? throw new ProblemException(
                Problems.ConfigInvalid("The scope own has no effect together with admin: omit one of them."))
            : grant;
    }

    /// <summary>
    /// Rejects a request with a body. These routes read only the query, so a lifetime or a scope in a body would be silently
    /// ignored. An empty JSON object passes, because some HTTP libraries always send one.
    /// </summary>
    private static async ValueTask<object?> RefuseBodyAsync(EndpointFilterInvocationContext context, EndpointFilterDelegate next)
    {
        const int MaxBytes = 16;
        HttpContext http = context.HttpContext;
        byte[]? body = await http.Request.ReadBodyAsync(MaxBytes, http.RequestServices.GetRequiredService<NodeOptions>());
        if (body is not null && Encoding.UTF8.GetString(body).Trim() is "" or "{}" or "null")
        {
            return await next(context);
        }

        return Problems.ConfigInvalid(
            "This route reads no body, so nothing was changed. Put its fields into the query, as in "
            + "POST /invitations?kind=node&expires=1h.");
    }
}
