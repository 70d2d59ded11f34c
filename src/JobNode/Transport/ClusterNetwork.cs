using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>Connects this node to the others, for raft, gRPC and forwarded API calls.</summary>
internal sealed class ClusterNetwork(
    string scheme, Func<HttpMessageHandler> createHandler, NodeAddress self, RaftLog log, AddressBook addresses, TimeProvider? time = null)
    : IHttpMessageHandlerFactory, IDisposable
{
    /// <summary>A header of every API response: the address of the node that sent it.</summary>
    public const string NodeHeader = "Jobnode-Node";

    /// <summary>The header of raft messages that names the sender's cluster (<see cref="RaftLog.ClusterId"/>).</summary>
    public const string ClusterIdHeader = "X-Jobnode-History";

    /// <summary>The header of raft messages that names the voter they are for (<see cref="VoterName"/>), because another node may
    /// have got its address.</summary>
    public const string ToHeader = "X-Jobnode-To";

    /// <summary>The longest message that a node may send to the leader. Workers of earlier versions send all their jobs in
    /// one.</summary>
    public const int MaxRequestBytes = 64 << 20;

    private const string TypeHeader = "X-Raft-Message-Type";

    /// <summary>A voter that does not report its <see cref="TransferProgress"/> must receive at least this much.</summary>
    private const long MinBytesPerSecond = 10_000;

    /// <summary>A slow disk may take seconds.</summary>
    private static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(1);

    private readonly TimeProvider _time = time ?? TimeProvider.System;
    private readonly ConcurrentDictionary<string, GrpcChannel> _channels = new();

    /// <summary>When each voter, by <see cref="VoterName"/>, last answered a raft message.</summary>
    private readonly ConcurrentDictionary<string, long> _answeredAt = new();

    /// <summary>For API calls that are forwarded to the leader.</summary>
    public HttpClient Http { get; } = new(createHandler()) { Timeout = Timeout.InfiniteTimeSpan };

    /// <summary>The longest time without a message after which a follower stands for election (<see cref="AdaptiveElectionTimeout"/>).</summary>
    public int MaxElectionMs { get; set; } = RaftSettings.MaxElectionMs;

    /// <summary>Whether a majority of the voters, with this node, has answered a raft message within this time.</summary>
    public bool HearsMajority(TimeSpan within)
    {
        IReadOnlyList<string> voters = log.Voters;
        int heard = 1;
        for (int i = 0; i < voters.Count; i++)
        {
            heard += _answeredAt.TryGetValue(voters[i], out long at) && _time.GetElapsedTime(at) <= within ? 1 : 0;
        }

        return heard > voters.Count / 2;
    }

    /// <summary>Waits for the answer to a message, however long it takes, while the voter reports <see cref="TransferProgress"/>.
    /// </summary>
    /// <returns>False if the transfer has stalled, or the token is cancelled.</returns>
    public async Task<bool> WatchAsync(string voter, Task response, long bytes, CancellationToken token)
    {
        var timeout = TimeSpan.FromMilliseconds(Math.Max(StallTimeout.TotalMilliseconds, 2 * MaxElectionMs));
        long began = _time.GetTimestamp();
        long progressAt = began;
        string? last = null;
        while (true)
        {
            await response.WaitAsync(ProgressInterval, _time, token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            string? steps = response.IsCompleted ? null : await AskProgressAsync(voter, response, token);
            if (steps is "" ? _time.GetElapsedTime(began).TotalSeconds < bytes / MinBytesPerSecond : (steps ?? last) != last)
            {
                (progressAt, last) = (_time.GetTimestamp(), steps);
            }

            if (response.IsCompleted || token.IsCancellationRequested || _time.GetElapsedTime(progressAt) > timeout)
            {
                return response.IsCompleted;
            }
        }
    }

    /// <summary>Creates a plain connection handler, which detects dead connections within three seconds.</summary>
    public static SocketsHttpHandler CreateHandler() => new()
    {
        ConnectTimeout = TimeSpan.FromSeconds(1),
        EnableMultipleHttp2Connections = true,
        KeepAlivePingDelay = TimeSpan.FromSeconds(1),
        KeepAlivePingTimeout = TimeSpan.FromSeconds(2),
        PooledConnectionIdleTimeout = Timeout.InfiniteTimeSpan,
        UseProxy = false,
    };

    /// <summary>Whether a stream to another node ends like this if that node or the connection fails. It depends on the
    /// moment.</summary>
    public static bool IsTransportError(Exception error) =>
        error is RpcException or HttpRequestException or IOException or InvalidOperationException or SocketException
            or AuthenticationException;

    /// <summary>Limits a short call to one second. A deadline of gRPC would follow the calendar, which may be put back.</summary>
    public TimeoutTokenSource CreateCallTimeout(CancellationToken token) => new(TimeSpan.FromSeconds(1), _time, token);

    public Uri UriOf(string address) => new($"{scheme}://{(address == self.Cluster ? self.Listening : address)}/");

    public Nodes.NodesClient ClientOf(string address) => new(_channels.GetOrAdd(
        address,
        _ => GrpcChannel.ForAddress(UriOf(address), new GrpcChannelOptions
        {
            HttpHandler = createHandler(),
            DisposeHttpClient = true,

            // Reconnect to a restarted node at once, not after gRPC's default of up to two minutes.
            InitialReconnectBackoff = TimeSpan.FromMilliseconds(50),
            MaxReconnectBackoff = TimeSpan.FromMilliseconds(500),
            MaxReceiveMessageSize = null,
            MaxSendMessageSize = null,
        })));

    /// <summary>Whether this is an API port, which people sometimes list in <c>--peers</c> by mistake.</summary>
    public async Task<bool> IsApiPortAsync(string address, CancellationToken token)
    {
        using TimeoutTokenSource timeout = CreateCallTimeout(token);

        // With TLS, every port speaks HTTP/2. Without it, the API port speaks only HTTP/1.1.
        using var request = new HttpRequestMessage(HttpMethod.Get, new Uri(UriOf(address), "/livez"))
        {
            Version = scheme == Uri.UriSchemeHttps ? HttpVersion.Version20 : HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        try
        {
            using HttpResponseMessage response = await Http.SendAsync(request, timeout.Token);
            return response.Headers.Contains(NodeHeader);
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            token.ThrowIfCancellationRequested();
            return false;
        }
    }

    /// <summary>Ends all calls to other nodes, whose callers then repeat them over new connections.</summary>
    public void Reconnect()
    {
        foreach (string address in _channels.Keys)
        {
            if (_channels.TryRemove(address, out GrpcChannel? channel))
            {
                channel.Dispose();
            }
        }
    }

    HttpMessageHandler IHttpMessageHandlerFactory.CreateHandler(string name) => new RaftMessages(this, createHandler());

    public void Dispose()
    {
        Reconnect();
        Http.Dispose();
    }

    /// <summary>Addresses a raft message to a voter.</summary>
    private void Address(HttpRequestMessage request, string voter, string path)
    {
        if (log.ClusterId.Length > 0)
        {
            request.Headers.Add(ClusterIdHeader, log.ClusterId);
        }

        string address = addresses.Find(voter) ?? throw new HttpRequestException($"The address of voter {voter} is unknown.");
        request.Headers.Add(ToHeader, voter);
        request.RequestUri = new Uri(UriOf(address), path);
    }

    /// <returns>Null without a reply, and empty if the voter is of a version that does not count.</returns>
    private async Task<string?> AskProgressAsync(string voter, Task response, CancellationToken token)
    {
        using var end = new TimeoutTokenSource(StallTimeout / 2, _time, token);
        using var request = new HttpRequestMessage
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Headers = { { TypeHeader, nameof(TransferProgress) } },
        };
        try
        {
            Address(request, voter, TransferProgress.Path);
            Task<HttpResponseMessage> asking = Http.SendAsync(request, end.Token);
            if (await Task.WhenAny(asking, response) == response)
            {
                await end.CancelAsync();
            }

            using HttpResponseMessage reply = await asking;
            return reply.Headers.TryGetValues(TransferProgress.Header, out IEnumerable<string>? steps) ? steps.First()
                : reply.StatusCode is HttpStatusCode.ServiceUnavailable or HttpStatusCode.Forbidden ? null
                : "";
        }
        catch (Exception error) when (error is OperationCanceledException || IsTransportError(error))
        {
            return null;
        }
    }

    /// <summary>Connects without keep-alive pings, which would time out behind the data on a slow link.</summary>
    private HttpMessageInvoker ConnectForTransfers()
    {
        HttpMessageHandler handler = createHandler();
        HttpMessageHandler inner = handler;
        while (inner is DelegatingHandler outer)
        {
            inner = outer.InnerHandler!;
        }

        var sockets = (SocketsHttpHandler)inner;
        sockets.KeepAlivePingDelay = Timeout.InfiniteTimeSpan;
        sockets.PooledConnectionIdleTimeout = StallTimeout / 2;
        return new HttpMessageInvoker(handler);
    }

    /// <summary>
    /// Sends raft messages to the current address of one voter.
    /// DotNext has a single timeout for all messages. But a snapshot may take hours, while an election waits for every voter,
    /// including the dead leader. So DotNext's timeout never ends, and this class enforces the real ones.
    /// </summary>
    private sealed class RaftMessages(ClusterNetwork network, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        /// <summary>A voter first gets this share of the time of an election to answer.</summary>
        private const double VoteShareMin = 0.2;

        private readonly long _createdAt = network._time.GetTimestamp();
        private long? _lastVoteMs;
        private long _firstVoteMs;

        /// <summary>The idle connection for long messages, or null.</summary>
        private HttpMessageInvoker? _transfers;

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            string name = request.RequestUri!.Authority;
            network.Address(request, name, request.RequestUri.PathAndQuery);
            string type = request.Headers.TryGetValues(TypeHeader, out IEnumerable<string>? types) ? types.First() : "";
            long bytes = request.Content?.Headers.ContentLength ?? 0;
            HttpResponseMessage response;
            if (type == "InstallSnapshot" || bytes > TransferProgress.SmallMessageBytes)
            {
                response = await TransferAsync(request, name, bytes, cancellationToken);
            }
            else
            {
                long timeoutMs = type is "RequestVote" or "PreVote" ? ChooseVoteMs() : 2 * network.MaxElectionMs;
                using var end = new TimeoutTokenSource(TimeSpan.FromMilliseconds(timeoutMs), network._time, cancellationToken);
                response = await base.SendAsync(request, end.Token);
            }

            if (response.IsSuccessStatusCode)
            {
                network._answeredAt[name] = network._time.GetTimestamp();
            }

            return response;
        }

        protected override void Dispose(bool disposing)
        {
            Interlocked.Exchange(ref _transfers, null)?.Dispose();
            base.Dispose(disposing);
        }

        /// <summary>Sends a long message over a connection of its own, so that votes do not queue behind it. After a failure,
        /// the connection is dropped with whatever it still holds.</summary>
        private async Task<HttpResponseMessage> TransferAsync(
            HttpRequestMessage request, string name, long bytes, CancellationToken token)
        {
            using var end = CancellationTokenSource.CreateLinkedTokenSource(token);
            HttpMessageInvoker? connection = Interlocked.Exchange(ref _transfers, null) ?? network.ConnectForTransfers();
            try
            {
                Task<HttpResponseMessage> answering = AskAsync(connection, request, end.Token);
                if (!await network.WatchAsync(name, answering, bytes, token))
                {
                    await end.CancelAsync();
                }

                HttpResponseMessage response = await answering;
                connection = Interlocked.Exchange(ref _transfers, connection);
                return response;
            }
            finally
            {
                connection?.Dispose();
            }
        }

        private static async Task<HttpResponseMessage> AskAsync(
            HttpMessageInvoker connection, HttpRequestMessage request, CancellationToken token)
        {
            // Nothing watches the connection afterwards.
            HttpResponseMessage response = await connection.SendAsync(request, token);
            await response.Content.LoadIntoBufferAsync(token);
            return response;
        }

        /// <summary>Increases with each failed election, because a voter may be slow but not dead, and then begins again: while
        /// one voter accepts calls but never answers, only an election with a short limit succeeds.</summary>
        private long ChooseVoteMs()
        {
            long now = (long)network._time.GetElapsedTime(_createdAt).TotalMilliseconds;
            if (_lastVoteMs is null || now - _lastVoteMs > 3 * network.MaxElectionMs)
            {
                _firstVoteMs = now;
            }

            _lastVoteMs = now;
            return Math.Max((now - _firstVoteMs) / 2 % network.MaxElectionMs, (long)(VoteShareMin * network.MaxElectionMs));
        }
    }
}
