using JobNode.Api.Proxying;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Rules;

/// <summary>Maps the routes that read and change the cluster's rules, and has what they share.</summary>
internal static class RuleRoutes
{
    private const int MaxNameLength = 64;

    public static void MapRules(this IEndpointRouteBuilder routes)
    {
        RouteGroupBuilder onLeader = routes.MapGroup("")
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<ProtocolGate>().Require(LogProtocol.Rules))
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync);
        TokenEndpoints.Map(onLeader);
        ConfigEndpoints.Map(onLeader);
        InvitationEndpoints.Map(onLeader);
        AdmissionEndpoints.Map(routes, onLeader);
    }

    /// <summary>The API addresses of the voters that are up, the leader first.</summary>
    public static string[] ListVoterApis(this ClusterMonitor monitor, string leader) =>
    [
        .. (monitor.Report?.Members ?? []).Where(member => member is { IsVoter: true, IsUnreachable: false, ApiAddress: not "" })
            .Select(member => member.ApiAddress).Prepend(leader).Distinct(),
    ];

    /// <summary>Gives a token or an invitation the name and the scopes of a request.</summary>
    /// <exception cref="ProblemException">Either is missing or invalid.</exception>
    public static Grant WithClient(this Grant grant, string? name, string? scopes)
    {
        grant.Name = name?.Trim() ?? "";
        bool isValid = grant.Name.Length is > 0 and <= MaxNameLength && char.IsLetterOrDigit(grant.Name[0])
            && grant.Name.All(c => char.IsLetterOrDigit(c) || "-_.@ ".Contains(c, StringComparison.Ordinal));
        if (!isValid)
        {
            throw new ProblemException(Problems.RuleInvalid(
                $"The client needs a name of up to {MaxNameLength} letters, digits, spaces and -_.@, which begins with a letter "
                + "or a digit."));
        }

        grant.Scopes.Add(TokenFile.TryParseScopes(scopes ?? "")?.Distinct() ?? throw new ProblemException(Problems.RuleInvalid(
            "The client needs scopes, separated by commas. They are enqueue, pull, priority, own and admin.")));
        return grant.Scopes.Contains("own") && grant.Scopes.Contains("admin")
            ? throw new ProblemException(
                Problems.RuleInvalid("The scope own has no effect together with admin: omit one of them."))
            : grant;
    }

    /// <exception cref="ProblemException">The change was refused because the cluster has too many rules of this kind.</exception>
    public static void RequireRoom(Code outcome, string kind)
    {
        if (outcome == Code.TooManyRules)
        {
            throw new ProblemException(
                Problems.RuleRefused(
                    $"The cluster has {RuleStore.MaxOfEachKind} {kind}, which is the limit. Remove some first."));
        }
    }
}
