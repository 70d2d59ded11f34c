using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Client.Http;
using JobNode.Client.Runtime;
using JobNode.Protocol;

namespace JobNode.Transport;

internal delegate HttpMessageHandler HandlerFactory(bool acceptsComputeOnly);

/// <summary>HTTP/2 connections to the other nodes: for gRPC, raft messages and forwarded API requests.</summary>
/// <param name="createHandler">Creates a handler with its own connection pool.</param>
/// <param name="self">This node's addresses.</param>
/// <param name="addresses">The addresses of the voters.</param>
/// <param name="failureClock">Measures the timeouts.</param>
internal sealed class ClusterNetwork(
    HandlerFactory createHandler, OwnAddresses self, AddressBook addresses, TimeProvider failureClock)
    : IDisposable
{
    /// <summary>The largest gRPC message that a node accepts.</summary>
    public const int MaxRequestBytes = 64 << 20;

    /// <summary>See <see cref="CallAsync"/>.</summary>
    public const int MaxSharedChannels = 256;

    /// <summary>The largest reply that is accepted from a compute-only node, which is trusted less. It can be small, because such
    /// a node answers only greetings and spot checks, the latter with 66 bytes for each job.</summary>
    private const int MaxComputeOnlyReplyBytes = 1 << 20;

    private static readonly TimeSpan BulkIdleTimeout = TimeSpan.FromSeconds(5);

    private readonly ConcurrentDictionary<(string Address, bool AcceptsComputeOnly), GrpcChannel> _channels = new();

    /// <summary>The client for requests other than gRPC. It has no timeout.</summary>
    public HttpClient Http { get; } = new(createHandler(acceptsComputeOnly: false)) { Timeout = Timeout.InfiniteTimeSpan };

    /// <summary>Whether a failed peer or connection can cause this exception. Which one is thrown depends on timing.</summary>
    public static bool IsTransportError(Exception error) =>
        error is RpcException or HttpRequestException or IOException or InvalidOperationException or SocketException
            or AuthenticationException;

    /// <summary>gRPC describes every failure to connect as "Error connecting to subchannel", and hides the system's reason.
    /// </summary>
    public static string ReasonOf(Exception error) => error switch
    {
        RpcException rpc when rpc.Status.DebugException?.GetBaseException() is SocketException cause => $"{cause.Message}.",
        RpcException rpc => rpc.Status.Detail,
        _ => error.Message,
    };

    /// <summary>The timeout of a short RPC: one second. gRPC's deadlines use the wall clock, which may jump.</summary>
    public TimeoutTokenSource CreateCallTimeout(CancellationToken token) => new(TimeSpan.FromSeconds(1), failureClock, token);

    public Uri UriOf(string address) => new($"{self.Scheme}://{(address == self.Cluster ? self.Listening : address)}/");

    public Nodes.NodesClient ClientOf(string address, bool acceptsComputeOnly = false) =>
        new(_channels.GetOrAdd((address, acceptsComputeOnly), _ => OpenChannel(UriOf(address), acceptsComputeOnly)));

    /// <summary>
    /// Calls an address that another node has supplied, and may have made up. Shared channels never expire, so such addresses
    /// could exhaust the memory. Beyond <see cref="MaxSharedChannels"/>, only voters therefore get new shared channels, and any
    /// other new address gets a channel that is closed after the call.
    /// </summary>
    public async Task<T> CallAsync<T>(string address, Func<Nodes.NodesClient, Task<T>> call, bool acceptsComputeOnly = false)
    {
        if (_channels.ContainsKey((address, acceptsComputeOnly))
            || _channels.Count < MaxSharedChannels
            || addresses.LastVoterAddresses.Contains(address))
        {
            return await call(ClientOf(address, acceptsComputeOnly));
        }

        using GrpcChannel channel = OpenChannel(UriOf(address), acceptsComputeOnly);
        return await call(new Nodes.NodesClient(channel));
    }

    /// <summary>Creates a channel that is not shared. The caller disposes of it.</summary>
    /// <param name="node">Its target.</param>
    /// <param name="acceptsComputeOnly">Whether a compute-only node may answer there.</param>
    /// <param name="onConnected">Receives the local address of each connection.</param>
    public GrpcChannel OpenChannel(Uri node, bool acceptsComputeOnly = false, Action<IPAddress>? onConnected = null) =>
        GrpcChannel.ForAddress(node, new()
        {
            HttpHandler = ReportConnections(createHandler(acceptsComputeOnly), onConnected),
            DisposeHttpClient = true,

            // gRPC's default backoff of up to two minutes would keep a restarted node out.
            InitialReconnectBackoff = TimeSpan.FromMilliseconds(50),
            MaxReconnectBackoff = TimeSpan.FromMilliseconds(500),
            MaxReceiveMessageSize = acceptsComputeOnly ? MaxComputeOnlyReplyBytes : null,
            MaxSendMessageSize = null,

            // Reject compressed replies. No node sends them, and a malicious one could expand a thousandfold in memory.
            CompressionProviders = [],
        });

    /// <summary>Directs a request to the current address of a voter.</summary>
    /// <exception cref="HttpRequestException">The address is unknown.</exception>
    public void AddressToVoter(HttpRequestMessage request, string voter, string path)
    {
        string address = addresses.Find(voter) ?? throw new HttpRequestException($"The address of voter {voter} is unknown.");
        request.Headers.Add(ClusterHeaders.To, voter);
        request.RequestUri = new Uri(UriOf(address), path);
    }

    /// <summary>Creates a handler with its own connection pool.</summary>
    public HttpMessageHandler CreateHandler() => createHandler(acceptsComputeOnly: false);

    /// <summary>Creates a client for large transfers. It sends no keep-alive pings, which would time out behind the data on a
    /// slow link.</summary>
    public HttpMessageInvoker CreateBulkClient()
    {
        HttpMessageHandler handler = CreateHandler();
        SocketsHttpHandler sockets = SocketsOf(handler);
        sockets.KeepAlivePingDelay = Timeout.InfiniteTimeSpan;
        sockets.PooledConnectionIdleTimeout = BulkIdleTimeout;
        return new HttpMessageInvoker(handler);
    }

    /// <summary>Detects an API port that was listed in <c>--peers</c> by mistake.</summary>
    public async Task<bool> IsApiPortAsync(string address, CancellationToken token)
    {
        using TimeoutTokenSource timeout = CreateCallTimeout(token);

        // Without TLS, this is HTTP/1.1. With TLS, it offers both versions, because a cluster port would otherwise log an error.
        using var request = new HttpRequestMessage(HttpMethod.Get, new Uri(UriOf(address), "/livez"))
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionOrLower,
        };
        try
        {
            using HttpResponseMessage response = await Http.SendAsync(request, timeout.Token);
            return response.Headers.Contains(ClusterHeaders.Node);
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            token.ThrowIfCancellationRequested();
            return false;
        }
    }

    /// <summary>Aborts all gRPC calls. Their callers retry on new connections.</summary>
    public void Reconnect()
    {
        foreach ((string, bool) key in _channels.Keys)
        {
            if (_channels.TryRemove(key, out GrpcChannel? channel))
            {
                channel.Dispose();
            }
        }
    }

    public void Dispose()
    {
        Reconnect();
        Http.Dispose();
    }

    private static SocketsHttpHandler SocketsOf(HttpMessageHandler handler) =>
        handler is DelegatingHandler outer ? SocketsOf(outer.InnerHandler!) : (SocketsHttpHandler)handler;

    private HttpMessageHandler ReportConnections(HttpMessageHandler handler, Action<IPAddress>? onConnected)
    {
        if (onConnected is null)
        {
            return handler;
        }

        SocketsOf(handler).ConnectCallback = async (context, token) =>
        {
            var stream = (NetworkStream)await Dialer.ConnectAsync(context.DnsEndPoint, failureClock, token);
            onConnected(((IPEndPoint)stream.Socket.LocalEndPoint!).Address);
            return stream;
        };
        return handler;
    }
}
