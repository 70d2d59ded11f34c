using System.Collections.Concurrent;
using System.Net;
using JobNode.Harness;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Tests.Cluster;

/// <summary>
/// Randomly drops and delays messages between in-process nodes. Either the request or the response may be dropped, so a failed
/// call may still have taken effect.
/// </summary>
internal sealed class FaultyNetwork(int seed)
{
    private readonly Random _random = new(seed);
    private readonly ConcurrentDictionary<(int From, int To), CancellationTokenSource> _links = new();
    private readonly ConcurrentDictionary<(int From, int To), Bandwidth> _bandwidths = new();
    private readonly ConcurrentDictionary<(int From, int To), int> _preVotes = new();
    private readonly ConcurrentDictionary<(int From, int To, string Message), string> _lastContents = new();

    /// <summary>The fraction of messages that are dropped.</summary>
    public double Loss { get; set; }

    /// <summary>The maximum delay of a message, in milliseconds.</summary>
    public int DelayMs { get; set; }

    /// <summary>Requests to this path fail; null for none.</summary>
    public string? BrokenPath { get; set; }

    /// <summary>Whether new framed (non-HTTP) connections are rejected.</summary>
    public bool RejectsFramedConnections { get; set; }

    /// <summary>The cluster port of a node that accepts requests but never responds; null for none.</summary>
    public int? UnresponsivePort { get; set; }

    /// <summary>The cluster port of a node that stops responding when it is next sent a snapshot; null for none.</summary>
    public int? HangOnSnapshotPort { get; set; }

    /// <summary>Whether the next node to send a snapshot disappears midway, without closing its connection.</summary>
    public bool VanishesWithSnapshot { get; set; }

    /// <summary>Whether any node has started to send a snapshot.</summary>
    public bool HasSentSnapshot { get; private set; }

    /// <summary>Sees every HTTP request between nodes.</summary>
    public Action<HttpRequestMessage>? OnRequest { get; set; }

    /// <summary>Each HTTP request between nodes waits for the task that this returns.</summary>
    public Func<HttpRequestMessage, Task> Hold { get; set; } = _ => Task.CompletedTask;

    /// <summary>Called with two cluster ports and a kind of message once it has arrived, before its sender learns of that.
    /// Repeats, such as the heartbeats of an idle leader, are left out.</summary>
    public Action<int, int, string>? OnDelivered { get; set; }

    /// <summary>Returns the hooks for the outgoing connections of the node with this cluster port.</summary>
    public NetworkHooks HooksFor(int from) => new(
        inner =>
        {
            var sockets = (SocketsHttpHandler)inner;
            var check = sockets.PlaintextStreamFilter;
            sockets.PlaintextStreamFilter = async (connection, token) => Throttle(
                from,
                connection.InitialRequestMessage.RequestUri!.Port,
                check is null ? connection.PlaintextStream : await check(connection, token));
            return new FaultyHandler(this, from, inner);
        },
        (port, inner) => new FaultyStream(this, from, port, Throttle(from, port, inner)));

    /// <summary>Limits each direction of the link between the nodes with these cluster ports, until <see cref="Heal"/>.</summary>
    public void Limit(int one, int other, long bytesPerSecond) =>
        BandwidthOf(one, other).BytesPerSecond = BandwidthOf(other, one).BytesPerSecond = bytesPerSecond;

    /// <summary>Total bytes sent to the node with this cluster port.</summary>
    public long BytesTo(int port) => _bandwidths.Where(link => link.Key.To == port).Sum(link => link.Value.Bytes);

    /// <summary>How often one node has asked another for a pre-vote, whether or not the request arrived.</summary>
    public int CountPreVotes(int from, int to) => _preVotes.GetValueOrDefault((from, to));

    public bool IsCut(int from, int to) => _links.GetValueOrDefault((from, to)) is { IsCancellationRequested: true };

    public void Cut(int port)
    {
        foreach (((int from, int to), CancellationTokenSource link) in _links)
        {
            if (from == port || to == port)
            {
                link.Cancel();
            }
        }
    }

    /// <summary>Cuts only the link between these two nodes.</summary>
    public void Cut(int one, int other)
    {
        CutOneWay(one, other);
        CutOneWay(other, one);
    }

    /// <summary>Fails the connections that one node opens to another, as stale DNS does.</summary>
    public void CutOneWay(int from, int to) => _links.GetOrAdd((from, to), _ => new CancellationTokenSource()).Cancel();

    public void Heal()
    {
        Loss = 0;
        DelayMs = 0;
        foreach (Bandwidth bandwidth in _bandwidths.Values)
        {
            bandwidth.BytesPerSecond = null;
        }

        foreach (((int, int) link, CancellationTokenSource token) in _links)
        {
            if (token.IsCancellationRequested)
            {
                _links[link] = new CancellationTokenSource();
            }
        }
    }

    private Bandwidth BandwidthOf(int from, int to) => _bandwidths.GetOrAdd((from, to), _ => new Bandwidth());

    private ThrottledStream Throttle(int from, int to, Stream connection) =>
        new(connection, BandwidthOf(from, to), BandwidthOf(to, from));

    private void Deliver(int from, int to, string message, string content)
    {
        if (OnDelivered is { } onDelivered && _lastContents.GetValueOrDefault((from, to, message)) != content)
        {
            _lastContents[(from, to, message)] = content;
            onDelivered(from, to, message);
        }
    }

    private double Next()
    {
        lock (_random)
        {
            return _random.NextDouble();
        }
    }

    private sealed class FaultyHandler(FaultyNetwork network, int from, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            network.OnRequest?.Invoke(request);
            await network.Hold(request).WaitAsync(cancellationToken);
            CancellationToken link = network._links.GetOrAdd(
                (from, request.RequestUri!.Port), _ => new CancellationTokenSource()).Token;

            // Not disposed, because a streaming response outlives this method.
            var linked = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, link);
            bool isRaft = request.RequestUri.AbsolutePath is DotNextSetup.Path or TransferProgress.Path;
            double roll = isRaft ? network.Next() : 1;
            try
            {
                string? type = isRaft ? request.Headers.GetValues(RaftHeaders.Type).Single() : null;
                if (type == RaftHeaders.PreVote)
                {
                    network._preVotes.AddOrUpdate((from, request.RequestUri.Port), 1, (_, count) => count + 1);
                }

                bool isSnapshot = type == RaftHeaders.InstallSnapshot;
                if (isSnapshot && network.VanishesWithSnapshot)
                {
                    var truncated = new TruncatedContent(request.Content!);
                    request.Content = truncated;
                    Task<HttpResponseMessage> sending = base.SendAsync(request, CancellationToken.None);
                    if (await Task.WhenAny(sending, truncated.Sent) == sending)
                    {
                        return await sending;
                    }

                    network.VanishesWithSnapshot = false;
                    network.Cut(from);
                    network.HasSentSnapshot = true;
                }

                if (roll < network.Loss / 2 || request.RequestUri.AbsolutePath == network.BrokenPath)
                {
                    throw new HttpRequestException("lost");
                }

                if (isSnapshot && request.RequestUri.Port == network.HangOnSnapshotPort)
                {
                    network.UnresponsivePort = network.HangOnSnapshotPort;
                }

                if (link.IsCancellationRequested || from == network.UnresponsivePort
                    || request.RequestUri.Port == network.UnresponsivePort)
                {
                    network.HasSentSnapshot |= isSnapshot;
                    await RealTime.DelayAsync(Timeout.Infinite, linked.Token);
                }

                if (isRaft && network.DelayMs > 0)
                {
                    await RealTime.DelayAsync((int)(network.Next() * network.DelayMs), linked.Token);
                }

                HttpResponseMessage response = await base.SendAsync(request, linked.Token);
                network.Deliver(
                    from,
                    request.RequestUri.Port,
                    type ?? request.RequestUri.Segments[^1].Split(':')[0],
                    string.Join(' ', request.Headers.Where(header => header.Key.StartsWith("X-Raft-", StringComparison.Ordinal))
                        .SelectMany(header => header.Value)));
                if (roll < network.Loss || link.IsCancellationRequested)
                {
                    response.Dispose();
                    throw new HttpRequestException("the response was lost");
                }

                if (!isRaft)
                {
                    // The link may be cut while the response is still streaming.
                    Stream body = await response.Content.ReadAsStreamAsync(linked.Token);
                    var content = new StreamContent(new ResponseStream(body, linked.Token));
                    foreach ((string name, IEnumerable<string> values) in response.Content.Headers)
                    {
                        content.Headers.Add(name, values);
                    }

                    response.Content = content;
                }

                return response;
            }
            catch (OperationCanceledException cut) when (!cancellationToken.IsCancellationRequested)
            {
                throw new HttpRequestException("cut off", cut);
            }
        }
    }

    /// <summary>A request body whose last byte is never sent.</summary>
    private sealed class TruncatedContent : HttpContent
    {
        private readonly HttpContent _whole;
        private readonly TaskCompletionSource _sent = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TruncatedContent(HttpContent whole)
        {
            _whole = whole;
            foreach ((string name, IEnumerable<string> values) in whole.Headers)
            {
                Headers.Add(name, values);
            }
        }

        /// <summary>Completes once all other bytes are sent.</summary>
        public Task Sent => _sent.Task;

        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context)
        {
            byte[] bytes = await _whole.ReadAsByteArrayAsync();
            await stream.WriteAsync(bytes.AsMemory(..^1));
            await stream.FlushAsync();
            _sent.SetResult();
            await RealTime.DelayAsync(Timeout.Infinite);
        }

        protected override bool TryComputeLength(out long length) =>
            (length = _whole.Headers.ContentLength ?? -1) >= 0;
    }

    /// <summary>A response body that fails as soon as the link is cut.</summary>
    private sealed class ResponseStream(Stream inner, CancellationToken link) : Stream
    {
        public override bool CanRead => true;

        public override bool CanSeek => false;

        public override bool CanWrite => false;

        public override long Length => throw new NotSupportedException();

        public override long Position
        {
            get => throw new NotSupportedException();
            set => throw new NotSupportedException();
        }

        public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            using var linked = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, link);
            try
            {
                return await inner.ReadAsync(buffer, linked.Token);
            }
            catch (OperationCanceledException cut) when (!cancellationToken.IsCancellationRequested)
            {
                throw new IOException("cut off", cut);
            }
        }

        public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

        public override void Flush() => throw new NotSupportedException();

        public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

        public override void SetLength(long value) => throw new NotSupportedException();

        public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

        protected override void Dispose(bool disposing)
        {
            inner.Dispose();
            base.Dispose(disposing);
        }
    }

    /// <summary>A framed connection. Its messages may be delayed, and dropping one breaks the connection.</summary>
    private sealed class FaultyStream : Stream
    {
        private readonly FaultyNetwork _network;
        private readonly int _from;
        private readonly int _to;
        private readonly Stream _inner;
        private readonly CancellationTokenSource _cut;

        public FaultyStream(FaultyNetwork network, int from, int to, Stream inner)
        {
            CancellationToken link = network._links.GetOrAdd((from, to), _ => new CancellationTokenSource()).Token;
            if (network.RejectsFramedConnections || link.IsCancellationRequested)
            {
                throw new IOException("cut off");
            }

            (_network, _from, _to, _inner) = (network, from, to, inner);
            _cut = CancellationTokenSource.CreateLinkedTokenSource(link);
            _cut.Token.Register(inner.Dispose);
        }

        public override bool CanRead => true;

        public override bool CanSeek => false;

        public override bool CanWrite => true;

        public override long Length => throw new NotSupportedException();

        public override long Position
        {
            get => throw new NotSupportedException();
            set => throw new NotSupportedException();
        }

        private int DelayMs =>
            _from == _network.UnresponsivePort || _to == _network.UnresponsivePort
                ? Timeout.Infinite
                : (int)(_network.Next() * _network.DelayMs);

        public override int Read(byte[] buffer, int offset, int count)
        {
            int read = _inner.Read(buffer, offset, count);
            _cut.Token.WaitHandle.WaitOne(DelayMs);
            return ThrowIfLost(read);
        }

        public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            int read = await _inner.ReadAsync(buffer, cancellationToken);
            await Task.WhenAny(RealTime.DelayAsync(DelayMs, _cut.Token)).WaitAsync(cancellationToken);
            return ThrowIfLost(read);
        }

        public override void Write(byte[] buffer, int offset, int count)
        {
            _inner.Write(buffer, offset, count);
            if (_network.OnDelivered is not null)
            {
                _network.Deliver(_from, _to, "a frame", Convert.ToHexString(buffer, offset, count));
            }
        }

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default) =>
            _inner.WriteAsync(buffer, cancellationToken);

        public override void Flush() => _inner.Flush();

        public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

        public override void SetLength(long value) => throw new NotSupportedException();

        protected override void Dispose(bool disposing)
        {
            _cut.Cancel();
            base.Dispose(disposing);
        }

        private int ThrowIfLost(int read) =>
            _cut.IsCancellationRequested || (_network.Loss > 0 && _network.Next() < _network.Loss)
                ? throw new IOException("a reply was lost")
                : read;
    }
}
