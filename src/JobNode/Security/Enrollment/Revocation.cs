using System.Net;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Security.Enrollment;

/// <summary>
/// Refuses the requests of a node that <c>jobnode members remove</c> has revoked. Its TLS handshake still succeeds, because a
/// failed one could not tell it why.
/// </summary>
internal sealed class Revocation(KnownConfig config, NodeLifetime lifetime, NodeOptions options)
{
    private const string Header = "Jobnode-Revoked";

    private volatile bool _isRevoked;

    /// <summary>Whether a node that may vote has told this one that it is revoked.</summary>
    public bool IsRevoked => _isRevoked;

    /// <summary>Cluster port middleware.</summary>
    public Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Features.Get<NodeIdentity>() is not { } peer || !config.Current.IsRevoked(peer.Name))
        {
            return next(http);
        }

        http.Response.StatusCode = StatusCodes.Status410Gone;
        http.Response.Headers[Header] = "true";
        return Task.CompletedTask;
    }

    /// <summary>Halts this node once a response through <paramref name="inner"/> says that it is revoked.</summary>
    public HttpMessageHandler CreateHandler(HttpMessageHandler inner) => options.IsEnrolled ? new Handler(this, inner) : inner;

    private void Halt()
    {
        _isRevoked = true;
        if (lifetime.HaltReason is null)
        {
            lifetime.Halt(
                ConditionKind.Revoked,
                "This node was removed from its cluster, and its certificate is revoked. To bring it back, stop it, and run "
                + "'jobnode join' with a new invitation.");
        }
    }

    private sealed class Handler(Revocation revocation, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            HttpResponseMessage response = await base.SendAsync(request, cancellationToken);
            if (response.StatusCode != HttpStatusCode.Gone || !response.Headers.Contains(Header))
            {
                return response;
            }

            response.Dispose();
            revocation.Halt();
            throw new HttpRequestException($"{request.RequestUri!.Authority} refuses this node, which is revoked.");
        }
    }
}
