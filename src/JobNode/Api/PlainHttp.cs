using JobNode.Security;
using JobNode.Settings;
using JobNode.Transport;
using Microsoft.AspNetCore.Http.Extensions;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Api;

/// <summary>Answers plain HTTP at a port that serves only HTTPS. No such request reaches a route.</summary>
internal static class PlainHttp
{
    private const int DefaultPort = 80;

    private static readonly string[] _proxyHeaders =
        ["Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"];

    public static void UseHttpsCheck(this IApplicationBuilder app)
    {
        var options = app.ApplicationServices.GetRequiredService<NodeOptions>();
        if (options is { ApiTls: not null, ApiAlsoPlain: false })
        {
            app.Use((http, next) => http.Request.IsHttps || ListenerKind.Of(http) == ListenerKind.Cluster
                ? next(http)
                : AnswerAsync(http, options.IsEnrolled));
        }
    }

    /// <summary>
    /// Makes an endpoint answer plain HTTP with an error instead of a redirect to HTTPS. Some health checkers ask for HTML as a
    /// browser does, and would take a redirect for "ready".
    /// </summary>
    public static RouteHandlerBuilder NeverRedirect(this RouteHandlerBuilder endpoint) => endpoint.WithMetadata(new NoRedirect());

    private static Task AnswerAsync(HttpContext http, bool isEnrolled)
    {
        HttpRequest request = http.Request;

        // Build the HTTPS address from the Host header if there is one. Behind NAT, only the caller knows the host and the port
        // that lead here.
        HostString host = request.Host.HasValue
            ? new HostString(request.Host.Host, request.Host.Port ?? DefaultPort)
            : new HostString($"{LocalAddress.Unmap(http.Connection.LocalIpAddress!)}", http.Connection.LocalPort);
        string remedy = isEnrolled
            ? "with the cluster's ca.pem and a token. 'jobnode login INVITATION' gets both"
            : "with your CA's certificate if you have your own, or start the node with --api-http";
        string detail = $"This port serves only HTTPS, so the request had no effect: use https://{host}, {remedy}.";
        if (request.Headers.Authorization.Count > 0)
        {
            return Problems.HttpsRequired($"{detail} The token was sent unencrypted: replace it if others can read this network.")
                .ExecuteAsync(http);
        }

        if (!MayRedirect(request))
        {
            return Problems.HttpsRequired(detail).ExecuteAsync(http);
        }

        // Use a temporary redirect. A browser would cache a permanent one, even if a node without TLS later uses this port.
        string target = UriHelper.BuildAbsolute(Uri.UriSchemeHttps, host, path: request.Path, query: request.QueryString);
        http.Response.Redirect(target, permanent: false, preserveMethod: true);
        return Results.Text($"{detail}\n").ExecuteAsync(http);
    }

    private static bool MayRedirect(HttpRequest request)
    {
        bool isRead = HttpMethods.IsGet(request.Method) || HttpMethods.IsHead(request.Method);
        bool hasBody = request.HttpContext.Features.GetRequiredFeature<IHttpRequestBodyDetectionFeature>().CanHaveBody;
        return isRead && !hasBody && (IsLivenessProbe(request) || IsBrowserVisit(request));
    }

    /// <summary>
    /// Whether the request is a probe of /livez, which may be redirected. A container's probe may not know that the node uses
    /// TLS, and even a redirect proves that the process is alive.
    /// </summary>
    private static bool IsLivenessProbe(HttpRequest request)
    {
        bool isLibrary = request.Headers.Accept.ToString().StartsWith("application/json", StringComparison.Ordinal);
        return string.Equals(request.Path.Value?.TrimEnd('/'), "/livez", StringComparison.OrdinalIgnoreCase)
            && !isLibrary
            && !request.Headers.ContainsKey("X-Forwarded-Proto");
    }

    /// <summary>
    /// Whether the request comes directly from a browser, and so may be redirected. Other clients need an error: <c>curl -f</c>
    /// and readiness probes count a redirect as a success, and a client library would follow it and then complain only about the
    /// certificate.
    /// </summary>
    private static bool IsBrowserVisit(HttpRequest request)
    {
        bool isBrowser = request.GetTypedHeaders().Accept.Any(
            type => type.MediaType.Equals("text/html", StringComparison.OrdinalIgnoreCase) && type.Quality != 0);

        // Behind a proxy that terminates TLS, the redirected request would arrive as plain HTTP again, and loop.
        bool isProxied = Array.Exists(_proxyHeaders, request.Headers.ContainsKey);
        bool isProbe = request.HttpContext.GetEndpoint()?.Metadata.GetMetadata<NoRedirect>() is not null;
        return isBrowser && !isProxied && !isProbe;
    }

    private sealed class NoRedirect;
}
