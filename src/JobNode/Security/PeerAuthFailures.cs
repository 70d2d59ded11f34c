using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using JobNode.Protocol;

namespace JobNode.Security;

/// <summary>
/// Which nodes and this one refuse each other, because their tokens or certificates do not match, or they are of
/// different clusters. Nodes that are just down are not among them.
/// </summary>
internal sealed class PeerAuthFailures(TimeProvider time)
{
    private const int MaxEntries = 32;

    /// <summary>Nodes try again within a second.</summary>
    private static readonly TimeSpan Ttl = TimeSpan.FromSeconds(10);

    private readonly ConcurrentDictionary<string, (string Reason, long At)> _failures = new();

    /// <summary>The reasons by cluster address, or by IP address for a node that called this one. Each is a clause about that
    /// node, and what to do.</summary>
    public Dictionary<string, string> Current => _failures
        .Where(failure => time.GetElapsedTime(failure.Value.At) < Ttl)
        .ToDictionary(failure => failure.Key, failure => failure.Value.Reason);

    /// <summary>The name of a node that called this one.</summary>
    public static string NameOf(IPAddress? address) =>
        $"{(address is { IsIPv4MappedToIPv6: true } ? address.MapToIPv4() : address)}";

    /// <param name="node">As in <see cref="Current"/>.</param>
    /// <param name="reason">Null if they do not refuse each other any more.</param>
    public void Record(string node, string? reason)
    {
        if (reason is null)
        {
            _failures.TryRemove(node, out _);
            return;
        }

        if (_failures.Count >= MaxEntries)
        {
            _failures.Clear();
        }

        _failures[node] = (reason, time.GetTimestamp());
    }

    /// <summary>Notes the refusals among the calls that are sent through <paramref name="inner"/>.</summary>
    public HttpMessageHandler CreateHandler(HttpMessageHandler inner) => new Handler(this, inner);

    /// <returns>Null if the node may just be down.</returns>
    private static string? FindReason(HttpRequestException error, string scheme) =>
        (error.HttpRequestError, error.InnerException) switch
        {
            (_, PeerRejectedException failure) => failure.Message,
            (HttpRequestError.SecureConnectionError, AuthenticationException { InnerException: null }) =>
                "it has no certificate, but others have. Start all nodes with --cluster-ca, --cluster-cert and --cluster-key.",
            (HttpRequestError.InvalidResponse, _) => scheme == Uri.UriSchemeHttps
                ? "it refuses the certificate of another node. Its log says why."
                : "it has a certificate, but others have none. Start all nodes with --cluster-ca, --cluster-cert and "
                    + "--cluster-key.",
            _ => null,
        };

    private sealed class Handler(PeerAuthFailures authFailures, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Uri node = request.RequestUri!;
            try
            {
                HttpResponseMessage response = await base.SendAsync(request, cancellationToken);
                bool isFromApi = response.Headers.Contains(ClusterHeaders.Node);
                authFailures.Record(node.Authority, response.StatusCode == HttpStatusCode.Forbidden && !isFromApi
                    ? "it has a different join token. Use the same --join-token-file on all nodes."
                    : null);
                return response;
            }
            catch (HttpRequestException error)
            {
                authFailures.Record(node.Authority, FindReason(error, node.Scheme));
                throw;
            }
            catch (SocketException error)
            {
                // .NET throws this if the connection ends just after it was made.
                throw new HttpRequestException(error.Message, error);
            }
        }
    }
}

/// <summary>This node does not accept another one that it called, because of its certificate or its join token.</summary>
/// <param name="reason">A clause about that node, and what to do.</param>
internal sealed class PeerRejectedException(string reason) : AuthenticationException(reason);
