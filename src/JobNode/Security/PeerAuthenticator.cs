using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Client.Security;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Security;

/// <summary>
/// Authenticates outbound peer connections. A peer receives neither data nor the join token until it has proved that it knows the
/// token (<see cref="TokenProof"/>), and its connections are closed once that token or its CA is revoked.
/// </summary>
/// <remarks>The peer must prove itself first, because a revoked node still answers at its address.</remarks>
internal sealed class PeerAuthenticator(
    JoinToken joinToken, Certificates certificates, TimeProvider time, [FailureClock] TimeProvider failureClock)
{
    private const string DifferentToken = "it has a different join token. Use the same --join-token-file on all nodes.";

    private static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(2);

    private readonly ConcurrentDictionary<(string Host, int Port), Peer> _peers = new();

    /// <summary>Creates a handler for requests to peers.</summary>
    /// <param name="wrap">Decorates the socket handler, for tests.</param>
    /// <param name="acceptsComputeOnly">See <see cref="Watch"/>.</param>
    public HttpMessageHandler CreateHandler(Func<HttpMessageHandler, HttpMessageHandler> wrap, bool acceptsComputeOnly = false)
    {
        SocketsHttpHandler sockets = CreateSockets();
        if (joinToken.IsRequired || certificates.ClientOptions is not null)
        {
            sockets.PlaintextStreamFilter = (connection, _) =>
                new(Watch(connection.InitialRequestMessage.RequestUri!, connection.PlaintextStream, acceptsComputeOnly));
        }

        return joinToken.IsRequired ? new Handler(this, wrap(sockets)) : wrap(sockets);
    }

    /// <summary>
    /// Returns the join token to present to a peer, after a handshake if needed; empty if the cluster has none.
    /// </summary>
    /// <exception cref="HttpRequestException">The peer is unreachable or does not know the token.</exception>
    public async ValueTask<string> AuthenticateAsync(Uri node, CancellationToken token)
    {
        if (!joinToken.IsRequired)
        {
            return "";
        }

        Peer peer = PeerAt(node);
        TokenFile tokens = joinToken.Tokens;
        Task<Handshake> handshake;
        lock (peer.Lock)
        {
            if (peer.Handshake is null || !IsReusable(peer.Handshake))
            {
                // The handshake is shared, so it must outlive callers with short timeouts.
                peer.Handshake = HandshakeAsync(node, peer, tokens);
            }

            handshake = peer.Handshake;
        }

        Handshake result = await handshake.WaitAsync(token);
        if (result.Rejection is { } reason)
        {
            throw new HttpRequestException($"{node.Authority}: {reason}", new PeerRejectedException(reason));
        }

        return result.Tokens.First;

        bool IsReusable(Task<Handshake> last) => !last.IsCompleted || (last.IsCompletedSuccessfully && IsValid(last.Result));

        bool IsValid(Handshake last) =>
            last.Tokens == tokens && (last.Rejection is null || time.GetElapsedTime(last.At) < RetryDelay);
    }

    /// <summary>Wraps a new peer connection so that it closes when the peer's token or CA is revoked.</summary>
    /// <param name="node">The peer.</param>
    /// <param name="connection">The connection, after its TLS handshake.</param>
    /// <param name="acceptsComputeOnly">Whether the peer may be compute-only. Most requests are meant for voters, and carry the
    /// log or a client's token, which must not reach a compute-only node that has taken over a voter's address.</param>
    /// <exception cref="IOException">The peer's certificate is not the one that the token proof was bound to.</exception>
    /// <exception cref="ComputeOnlyPeerException">The peer is compute-only.</exception>
    public Stream Watch(Uri node, Stream connection, bool acceptsComputeOnly = false)
    {
        X509Certificate? presented = (connection as SslStream)?.RemoteCertificate;
        if (!acceptsComputeOnly && certificates.IdentityOf(presented) is { IsComputeOnly: true })
        {
            connection.Dispose();
            throw new ComputeOnlyPeerException(node);
        }

        Peer? peer = joinToken.IsRequired ? PeerAt(node) : null;
        if (peer is null && presented is null)
        {
            return connection;
        }

        if (peer is not null && peer.Accepted?.Binding != TokenProof.BindingOf(presented))
        {
            peer.Reset();
            connection.Dispose();
            throw new IOException($"{node.Authority} has changed its certificate since it proved the join token.");
        }

        ITimer? certificateCheck = certificates.AbortWhenRevoked(presented, connection.Dispose, TlsFiles.ServerAuthOid);
        ITimer? tokenCheck = peer is null ? null : time.CreateTimer(_ => CheckToken(), state: null, CheckInterval, CheckInterval);
        return new NotifyingStream(connection, () =>
        {
            certificateCheck?.Dispose();
            tokenCheck?.Dispose();
            if (presented is null)
            {
                // Without a certificate, there is no evidence that the next connection reaches the same node.
                peer?.Reset();
            }
        });

        void CheckToken()
        {
            if (!joinToken.IsValid(peer.Accepted!.Tokens.First))
            {
                connection.Dispose();
            }
        }
    }

    private Peer PeerAt(Uri node) => _peers.GetOrAdd((node.Host, node.Port), _ => new Peer());

    /// <summary>The keep-alive pings detect a dead connection within three seconds.</summary>
    private SocketsHttpHandler CreateSockets() => new()
    {
        ConnectTimeout = TimeSpan.FromSeconds(1),
        EnableMultipleHttp2Connections = true,
        KeepAlivePingDelay = TimeSpan.FromSeconds(1),
        KeepAlivePingTimeout = TimeSpan.FromSeconds(2),
        PooledConnectionIdleTimeout = Timeout.InfiniteTimeSpan,
        SslOptions = certificates.ClientOptions ?? new(),
        UseProxy = false,

        // A peer must not send this node elsewhere with its credentials, or make it store anything.
        AllowAutoRedirect = false,
        UseCookies = false,
    };

    private async Task<Handshake> HandshakeAsync(Uri node, Peer peer, TokenFile tokens)
    {
        string nonce = RandomNumberGenerator.GetHexString(32);
        string binding = "";
        using SocketsHttpHandler sockets = CreateSockets();
        sockets.PlaintextStreamFilter = (connection, _) =>
        {
            // The request is written after this filter runs, and only to this connection.
            binding = TokenProof.BindingOf((connection.PlaintextStream as SslStream)?.RemoteCertificate);
            connection.InitialRequestMessage.Headers.Add(TokenProof.Header, TokenProof.OfClient(tokens.First, binding, nonce));
            return new(connection.PlaintextStream);
        };
        using var client = new HttpMessageInvoker(sockets, disposeHandler: false);
        using var request = new HttpRequestMessage(HttpMethod.Get, new Uri(node, TokenProof.Path))
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Headers = { { TokenProof.NonceHeader, nonce } },
        };
        using var timeout = new CancellationTokenSource(HandshakeTimeout, failureClock);
        try
        {
            using HttpResponseMessage response = await client.SendAsync(request, timeout.Token);
            bool isProved = response.Headers.TryGetValues(TokenProof.Header, out IEnumerable<string>? proofs)
                && TokenProof.Matches(TokenProof.OfServer(tokens.First, binding, nonce), proofs.First());
            if (!isProved)
            {
                return new Handshake(tokens, binding, DifferentToken, time.GetTimestamp());
            }

            var accepted = new Handshake(tokens, binding, Rejection: null, time.GetTimestamp());
            peer.Accepted = accepted;
            return accepted;
        }
        catch (OperationCanceledException error)
        {
            throw new HttpRequestException($"The handshake with {node.Authority} timed out.", error);
        }
    }

    /// <param name="Tokens">This node's tokens at the time of the handshake. The first is the one to present.</param>
    /// <param name="Binding">See <see cref="TokenProof.BindingOf"/>.</param>
    /// <param name="Rejection">Why the peer was rejected, or null.</param>
    /// <param name="At">The timestamp of completion.</param>
    private sealed record Handshake(TokenFile Tokens, string Binding, string? Rejection, long At);

    /// <summary>The handshake state for one address.</summary>
    private sealed class Peer
    {
        /// <summary>Guards <see cref="Handshake"/>.</summary>
        public Lock Lock { get; } = new();

        /// <summary>The latest handshake, which may still be in flight.</summary>
        public Task<Handshake>? Handshake { get; set; }

        /// <summary>The latest successful handshake. Connections stay open as long as its token is in the file.</summary>
        public volatile Handshake? Accepted;

        /// <summary>Forces a new handshake before the next request.</summary>
        public void Reset()
        {
            lock (Lock)
            {
                if (Handshake is { IsCompleted: true })
                {
                    Handshake = null;
                }
            }
        }
    }

    private sealed class Handler(PeerAuthenticator peers, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Uri node = request.RequestUri!;
            if (node.AbsolutePath == "/livez")
            {
                // This request only probes for an API port, which cannot take part in the handshake.
                using var anonymous = new HttpMessageInvoker(peers.CreateSockets());
                return await anonymous.SendAsync(request, cancellationToken);
            }

            JoinToken.AddTo(request, await peers.AuthenticateAsync(node, cancellationToken));
            try
            {
                return await base.SendAsync(request, cancellationToken);
            }
            catch (HttpRequestException)
            {
                peers.PeerAt(node).Reset();
                throw;
            }
        }
    }
}

/// <summary>A compute-only node has answered a request that is meant for a node that may vote.</summary>
internal sealed class ComputeOnlyPeerException(Uri node) : IOException($"{node.Authority} is a compute-only node.");
