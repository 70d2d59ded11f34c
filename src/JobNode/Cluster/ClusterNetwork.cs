using System.Collections.Concurrent;
using System.Net;
using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Protocol;

namespace JobNode.Cluster;

/// <summary>Connects this node to the others, for raft, gRPC and forwarded API calls.</summary>
internal sealed class ClusterNetwork(
    string scheme, Func<HttpMessageHandler> connect, NodeAddress self, VoterLog log, AddressBook book)
    : IHttpMessageHandlerFactory, IDisposable
{
    /// <summary>A header of every API response: the address of the node that sent it.</summary>
    public const string NodeHeader = "Jobnode-Node";

    /// <summary>The header of raft messages that names the sender's cluster (<see cref="VoterLog.History"/>).</summary>
    public const string HistoryHeader = "X-Jobnode-History";

    /// <summary>The header of raft messages that names the voter they are for (<see cref="VoterName"/>), because another node may
    /// have got its address.</summary>
    public const string ToHeader = "X-Jobnode-To";

    /// <summary>The longest message that a node may send to the leader. Workers of earlier versions send all their jobs in
    /// one.</summary>
    public const int RequestBytesMax = 64 << 20;

    private readonly ConcurrentDictionary<string, GrpcChannel> _channels = new();

    /// <summary>When each voter, by <see cref="VoterName"/>, last answered a raft message.</summary>
    private readonly ConcurrentDictionary<string, long> _answeredAt = new();

    /// <summary>For API calls that are forwarded to the leader.</summary>
    public HttpClient Calls { get; } = new(connect()) { Timeout = Timeout.InfiniteTimeSpan };

    /// <summary>The longest time without a message after which a follower stands for election (<see cref="RaftPace"/>).</summary>
    public int ElectionMsMax { get; set; } = RaftSettings.ElectionMsMax;

    /// <summary>Whether a majority of the voters, with this node, has answered a raft message since then.</summary>
    /// <param name="since">As in <see cref="Environment.TickCount64"/>.</param>
    public bool HearsMajority(long since)
    {
        IReadOnlyList<string> voters = log.Voters;
        int heard = 1;
        for (int i = 0; i < voters.Count; i++)
        {
            heard += _answeredAt.TryGetValue(voters[i], out long at) && at >= since ? 1 : 0;
        }

        return heard > voters.Count / 2;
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
    public static bool EndsCall(Exception error) =>
        error is RpcException or HttpRequestException or IOException or InvalidOperationException;

    /// <summary>Limits a short call to one second. A deadline of gRPC would follow the calendar, which may be put back.</summary>
    public static CancellationTokenSource LimitCall(CancellationToken token)
    {
        var limit = CancellationTokenSource.CreateLinkedTokenSource(token);
        limit.CancelAfter(TimeSpan.FromSeconds(1));
        return limit;
    }

    public Uri UriOf(string address) => new($"{scheme}://{(address == self.Cluster ? self.Listening : address)}/");

    public Nodes.NodesClient ClientOf(string address) => new(_channels.GetOrAdd(
        address,
        _ => GrpcChannel.ForAddress(UriOf(address), new GrpcChannelOptions
        {
            HttpHandler = connect(),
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
        using CancellationTokenSource limit = LimitCall(token);

        // With TLS, every port speaks HTTP/2. Without it, the API port speaks only HTTP/1.1.
        using var question = new HttpRequestMessage(HttpMethod.Get, new Uri(UriOf(address), "/livez"))
        {
            Version = scheme == Uri.UriSchemeHttps ? HttpVersion.Version20 : HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        try
        {
            using HttpResponseMessage answer = await Calls.SendAsync(question, limit.Token);
            return answer.Headers.Contains(NodeHeader);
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

    HttpMessageHandler IHttpMessageHandlerFactory.CreateHandler(string name) => new RaftMessages(this, log, book, connect());

    public void Dispose()
    {
        Reconnect();
        Calls.Dispose();
    }

    /// <summary>
    /// Sends raft messages to the current addresses of the voters.
    /// DotNext has a single time-out for all messages. But a snapshot of gigabytes takes minutes, while an election waits for
    /// every voter, including the dead leader. So DotNext's time-out is long, and this class enforces the shorter ones.
    /// </summary>
    private sealed class RaftMessages(ClusterNetwork network, VoterLog log, AddressBook book, HttpMessageHandler inner)
        : DelegatingHandler(inner)
    {
        private const string TypeHeader = "X-Raft-Message-Type";

        /// <summary>A voter first gets this share of the time of an election to answer.</summary>
        private const double VoteShareMin = 0.2;

        /// <summary>A voter always gets this share of the time of an election to answer the leader, and more for
        /// entries.</summary>
        private const double PatienceShare = 0.25;
        private const long BytesPerMs = 10_000;

        /// <summary>For this share, a voter that did not answer gets no further messages. Otherwise, those in DotNext's queue
        /// would take longer than an election.</summary>
        private const double PauseShare = 0.125;

        private long _firstVoteAt;
        private long _lastVoteAt;
        private long _gaveUpAt;

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (log.History.Length > 0)
            {
                request.Headers.Add(HistoryHeader, log.History);
            }

            string name = request.RequestUri!.Authority;
            string address = book.Find(name) ?? throw new HttpRequestException($"The address of voter {name} is unknown.");
            request.Headers.Add(ToHeader, name);
            request.RequestUri = new Uri(network.UriOf(address), request.RequestUri.PathAndQuery);

            string type = request.Headers.TryGetValues(TypeHeader, out IEnumerable<string>? types) ? types.First() : "";
            if (type == "InstallSnapshot")
            {
                return await base.SendAsync(request, cancellationToken);
            }

            if (type == "AppendEntries" && Environment.TickCount64 - _gaveUpAt < PauseShare * network.ElectionMsMax)
            {
                throw new HttpRequestException($"Voter {name} does not answer.");
            }

            using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            limit.CancelAfter(TimeSpan.FromMilliseconds(
                type is "RequestVote" or "PreVote" ? ChooseVoteMs() : 2 * network.ElectionMsMax));
            Task<HttpResponseMessage> answering = base.SendAsync(request, limit.Token);
            if (type == "AppendEntries")
            {
                await WaitForMajorityAsync(answering, request.Content?.Headers.ContentLength ?? 0, limit);
            }

            HttpResponseMessage answer = await answering;
            if (answer.IsSuccessStatusCode)
            {
                network._answeredAt[name] = Environment.TickCount64;
            }

            return answer;
        }

        /// <summary>
        /// Gives up on a voter once the others suffice. After an election, they lack the new leader's first entry, and DotNext
        /// sends it only when all have answered. Meanwhile, they would stand for election: a single voter that accepts messages
        /// and never answers would cause one after the other, for ever.
        /// </summary>
        private async Task WaitForMajorityAsync(Task answering, long bytes, CancellationTokenSource limit)
        {
            long sent = Environment.TickCount64;
            var patience = TimeSpan.FromMilliseconds((PatienceShare * network.ElectionMsMax) + (bytes / BytesPerMs));
            while (!answering.IsCompleted && !limit.IsCancellationRequested)
            {
                await answering.WaitAsync(patience, CancellationToken.None)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (!answering.IsCompleted && network.HearsMajority(sent))
                {
                    _gaveUpAt = Environment.TickCount64;
                    await limit.CancelAsync();
                }
            }
        }

        /// <summary>Increases with each failed election, because a voter may be slow but not dead, and then begins again: while
        /// one voter accepts calls but never answers, only an election with a short limit succeeds.</summary>
        private long ChooseVoteMs()
        {
            long now = Environment.TickCount64;
            if (now - _lastVoteAt > 3 * network.ElectionMsMax)
            {
                _firstVoteAt = now;
            }

            _lastVoteAt = now;
            return Math.Max((now - _firstVoteAt) / 2 % network.ElectionMsMax, (long)(VoteShareMin * network.ElectionMsMax));
        }
    }
}
