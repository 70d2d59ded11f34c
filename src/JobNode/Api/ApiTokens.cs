using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using JobNode.Client.Api;
using JobNode.Membership.Reports;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;

namespace JobNode.Api;

/// <summary>
/// Authorizes the requests of clients, by the <see cref="AllowAttribute"/> of their endpoint. If no tokens are required,
/// everything is allowed except cross-site browser requests and admin requests from other machines. A token file can also grant
/// scopes to anonymous callers; cross-site requests stay blocked for those.
/// </summary>
internal sealed class ApiTokens(
    NodeOptions options,
    AcceptedTokens tokens,
    Func<CancellationToken, Task<bool>> tryRefreshConfig,
    Func<IEnumerable<NodeInfo>> listNodes,
    TimeProvider time)
{
    private const string Bearer = "Bearer ";

    private const string UnverifiedToken =
        "It does not know this token, and cannot ask a leader whether it is new. Check the token.";

    private static readonly TimeSpan RevocationCheckInterval = TimeSpan.FromSeconds(2);

    /// <summary>This node's host names. Any other Host header may indicate a DNS rebinding attack.</summary>
    private readonly HashSet<string> _hosts = new(
        [
            "localhost",
            Environment.MachineName,
            $"{Environment.MachineName}.{IPGlobalProperties.GetIPGlobalProperties().DomainName}",
            options.Listen.Host,
            options.ClusterListen.Host,
            .. options.Advertise is { } advertise ? [advertise.Host] : Array.Empty<string>(),
            .. options.Peers.Select(peer => peer.Host),
            .. options.AllowedHosts,
        ],
        StringComparer.OrdinalIgnoreCase);

    /// <summary>Whether pages of this origin may call the node.</summary>
    public static bool IsAllowed(string origin, NodeOptions options) => Uri.TryCreate(origin, UriKind.Absolute, out Uri? page)
        && options.AllowedHosts.Contains(page.Host, StringComparer.OrdinalIgnoreCase);

    /// <summary>Whether a request needs no authorization. That includes unknown paths, which only get a 404.</summary>
    public static bool IsPublic(HttpContext http) => http.GetEndpoint() is null || http.Allowed?.Audience == Audience.Public;

    /// <summary>Authorization middleware.</summary>
    public Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        if (IsPublic(http))
        {
            return next(http);
        }

        AllowAttribute? required = http.Allowed;
        if (tokens.AreRequired)
        {
            return ServeWithTokenAsync(http, required, next);
        }

        bool needsAdmin = required?.Scope == "admin" && !IsLocal(http);
        if (Caller.Of(http).IsForwarded)
        {
            // The forwarding node has authorized the request. But anyone can reach an unauthenticated cluster port, so admin
            // requests must come from a member's address.
            if (needsAdmin && options is { ClusterTls: null, JoinTokenFile: null })
            {
                return ServeNodeAsync(http, next);
            }

            return next(http);
        }

        if (CheckOrigin(http.Request) is { } crossSite)
        {
            return crossSite.ExecuteAsync(http);
        }

        if (needsAdmin)
        {
            Problem notLocal = Problems.Forbidden(
                "Without API tokens, this is allowed only from a node's own machine. Run jobnode there, or start the nodes "
                + "with --api-token-file and send a token with the admin scope.");
            return notLocal.ExecuteAsync(http);
        }

        return next(http);
    }

    /// <summary>Checks an accepted request against the config that this node has now. A stored token's scopes never change.
    /// </summary>
    /// <exception cref="ProblemException">Its token was removed, or the cluster has begun to require one.</exception>
    public void Recheck(HttpContext http)
    {
        TokenFile.Token? accepted = Caller.Of(http).Token;
        if (!tokens.AreRequired || !tokens.DependsOnConfig(accepted))
        {
            return;
        }

        string presented = accepted?.Secret ?? BearerOf(http);
        if (tokens.Find(presented) is null)
        {
            throw new ProblemException(presented.Length == 0 ? RefuseMissingToken(http) : RefuseUnknownToken(http));
        }

        if (accepted is null)
        {
            // The token is valid, but the request was accepted before this node required tokens. It has run without the token's
            // client name and scopes, so the client must send it again.
            throw new ProblemException(
                Problems.NotReady("This node has only just learned the cluster's tokens: send the request again."));
        }
    }

    /// <summary>Maps <c>GET /caller</c>, which lets the dashboard hide actions that the caller may not perform.</summary>
    public void MapCaller(IEndpointRouteBuilder routes) =>
        routes.MapGet("/caller", (HttpContext http) => TypedResults.Json(Describe(http), ApiJson.Default.CallerView))
            .Allow(Audience.Client)
            .WithName("ReadCaller")
            .WithSummary("Get the caller's name and permissions")
            .Produces<CallerView>();

    /// <returns>The bearer token, or an empty string.</returns>
    public static string BearerOf(HttpContext http)
    {
        string header = http.Request.Headers.Authorization.ToString();
        return header.StartsWith(Bearer, StringComparison.OrdinalIgnoreCase) ? header[Bearer.Length..].Trim() : "";
    }

    private CallerView Describe(HttpContext http)
    {
        string presented = BearerOf(http);
        string[] scopes = ScopesOf(http, presented);
        string[] actions = ["enqueue", "cancel", "pull", "admin"];
        Caller caller = Caller.Of(http);
        bool needsCa = http.Request.IsHttps && http.RequestServices.GetRequiredService<Certificates>().HasPrivateApiCa;
        return new CallerView(caller.Name, Array.FindAll(actions, IsPermitted), caller.IsConfined, caller.IsOperator, needsCa);

        bool IsPermitted(string action)
        {
            if (scopes.Contains("admin") || scopes.Contains(action))
            {
                return true;
            }

            // The scope enqueue includes cancelling, but not for anonymous callers.
            return action == "cancel" && presented.Length > 0 && scopes.Contains("enqueue");
        }
    }

    private string[] ScopesOf(HttpContext http, string presented)
    {
        if (tokens.AreRequired)
        {
            return tokens.Find(presented)?.Scopes ?? [];
        }

        return IsLocal(http) ? ["admin"] : ["enqueue", "cancel", "pull"];
    }

    private static bool IsLocal(HttpContext http) => http.Connection.RemoteIpAddress is { } remote
        && (IPAddress.IsLoopback(remote) || remote.Equals(http.Connection.LocalIpAddress));

    /// <summary>
    /// Authorizes a request by its token, and serves it. A stream can last for days, so the token is rechecked periodically, and
    /// the request is aborted once the token has been removed.
    /// </summary>
    private async Task ServeWithTokenAsync(HttpContext http, AllowAttribute? required, RequestDelegate next)
    {
        string presented = BearerOf(http);
        TokenFile.Token? token = FindToken(http, presented);
        if (token is null && presented.Length > 0)
        {
            // Refresh the config before rejecting an unknown token, which may just have been added through another node.
            bool isCertain = await tryRefreshConfig(http.RequestAborted);
            token = tokens.Find(presented);
            if (token is null && !isCertain)
            {
                await Problems.NoQuorum(UnverifiedToken).ExecuteAsync(http);
                return;
            }
        }

        if (CheckToken(http, required, presented, token) is { } refusal)
        {
            await refusal.ExecuteAsync(http);
            return;
        }

        bool isLocalUser = Caller.Of(http).IsLocalUser;
        await using ITimer check =
            time.CreateTimer(_ => AbortIfRemoved(), state: null, RevocationCheckInterval, RevocationCheckInterval);
        await next(http);

        void AbortIfRemoved()
        {
            if (!isLocalUser && tokens.Find(presented) is null)
            {
                http.Abort();
            }
        }
    }

    /// <summary>
    /// Returns the request's token, or null if it is unknown. A local user presents the token in a node's credentials, which only
    /// that node knows. If such a request is forwarded, its scopes follow from the forwarding node's certificate.
    /// </summary>
    private TokenFile.Token? FindToken(HttpContext http, string presented) =>
        Caller.Of(http) is { IsForwarded: true, IsLocalUser: true } && http.Features.Get<NodeIdentity>() is { } node
            ? AcceptedTokens.OfLocalUser(node.IsComputeOnly)
            : tokens.Find(presented);

    private async Task ServeNodeAsync(HttpContext http, RequestDelegate next)
    {
        IPAddress? remote = http.Connection.RemoteIpAddress;
        if (await IsNodeAddressAsync(remote))
        {
            await next(http);
            return;
        }

        Problem unknown = Problems.Forbidden(
            $"The leader does not know {PeerAuthFailures.NameOf(remote)} as a node's address: send this request from the "
            + $"leader's machine, {PeerAuthFailures.NameOf(http.Connection.LocalIpAddress)}, or start the nodes with "
            + "--join-token-file.");
        await unknown.ExecuteAsync(http);
    }

    /// <summary>Whether the address belongs to a cluster member. Only the leader has the full list.</summary>
    private async Task<bool> IsNodeAddressAsync(IPAddress? remote)
    {
        foreach (NodeInfo node in listNodes())
        {
            try
            {
                string host = new Uri($"http://{node.Member.Address}").DnsSafeHost;
                if ((await Dns.GetHostAddressesAsync(host)).Any(address => address.MapToIPv6().Equals(remote?.MapToIPv6())))
                {
                    return true;
                }
            }
            catch (SocketException)
            {
                // The member's host name does not resolve here.
            }
        }

        return false;
    }

    /// <summary>
    /// Blocks CSRF and DNS rebinding: a malicious page can call any node that the browser can reach. Such requests carry a
    /// foreign Origin or Host header.
    /// </summary>
    private Problem? CheckOrigin(HttpRequest request)
    {
        string host = request.Host.Host;
        if (host.Length > 0 && !_hosts.Contains(host) && !IPAddress.IsValid(host.AsSpan().Trim("[]")))
        {
            return Problems.Forbidden(
                $"This node does not accept requests for the host name {host}: use its address, or start it with --allow-host "
                + $"{host}.");
        }

        string origin = request.Headers.Origin.ToString();
        bool isOwnPage = origin.Length == 0
            || (Uri.TryCreate(origin, UriKind.Absolute, out Uri? page) && page.Authority == request.Host.Value);
        if (isOwnPage || IsAllowed(origin, options))
        {
            return null;
        }

        return Problems.Forbidden(
            "Cross-site requests are not allowed: use the node's own dashboard, or start the node with --allow-host and the "
            + "other site's host name.");
    }

    private Problem? CheckToken(HttpContext http, AllowAttribute? required, string presented, TokenFile.Token? token)
    {
        Caller caller = Caller.Of(http);
        if (presented.Length == 0 && !caller.IsLocalUser)
        {
            return CheckAnonymous(http, required, token);
        }

        if (token is null)
        {
            return RefuseUnknownToken(http);
        }

        // Attach the token to the caller. A nameless token identifies a local user here, because requests without a token were
        // handled above, and all other tokens have names.
        http.Features.Set(token.IsAnonymous ? caller.WithToken(token) with { IsLocalUser = true } : caller.WithToken(token));
        string? scope = required?.Scope;
        if (scope is null || token.HasScope(scope))
        {
            return null;
        }

        http.Response.Headers.WWWAuthenticate = $"Bearer error=\"insufficient_scope\", scope=\"{scope}\"";
        string remedy = options.ApiTokenFile is not null && !token.IsStored
            ? ", or add it to the token's line in the node's --api-token-file"
            : "";
        return Problems.Forbidden($"This token lacks the scope {scope}: use one that has it{remedy}.");
    }

    /// <summary>Checks a request without a token against the token file's line for anonymous callers, if it has one.</summary>
    private Problem? CheckAnonymous(HttpContext http, AllowAttribute? required, TokenFile.Token? anonymous)
    {
        if (anonymous is null || !IsGranted(anonymous))
        {
            return RefuseMissingToken(http);
        }

        Caller caller = Caller.Of(http);
        http.Features.Set(caller.WithToken(anonymous));
        return caller.IsForwarded ? null : CheckOrigin(http.Request);

        bool IsGranted(TokenFile.Token line) =>
            required?.Scope is not { } scope || (!required.NeedsToken && line.HasScope(scope));
    }

    private Problem RefuseMissingToken(HttpContext http)
    {
        Challenge(http.Response, "Bearer");
        string login = options.IsEnrolled ? " To get one, run 'jobnode login' with an invitation." : "";
        return Problems.TokenNeeded(
            "This request needs a token: send the header 'Authorization: Bearer TOKEN', or run jobnode with --token-file "
            + $"FILE or JOBNODE_TOKEN.{login}");
    }

    private Problem RefuseUnknownToken(HttpContext http)
    {
        Challenge(http.Response, "Bearer error=\"invalid_token\"");
        string problem =
            options.ApiTokenFile is null ? "is unknown, or has been removed" : "is not in the node's --api-token-file";
        return Problems.TokenNeeded($"This token {problem}: ask the cluster's operator for a valid one.");
    }

    /// <summary>
    /// Sets WWW-Authenticate unless the headers have been sent, as they may have when a stream fails a recheck.
    /// </summary>
    private static void Challenge(HttpResponse response, string challenge)
    {
        if (!response.HasStarted)
        {
            response.Headers.WWWAuthenticate = challenge;
        }
    }
}
