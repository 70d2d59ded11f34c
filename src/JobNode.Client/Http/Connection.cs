using JobNode.Client.Api;
using JobNode.Client.Runtime;

namespace JobNode.Client.Http;

/// <summary>Sends requests to a cluster, for the library and the CLI. After a failure, the next goes to another node.</summary>
/// <remarks>
/// It hides only the faults that no caller should see: a given address that is down while another is up, a proxy's brief error,
/// and an old node behind a load balancer. How long to wait out anything else is the caller's <see cref="RetryPolicy"/>.
/// </remarks>
internal sealed class Connection : IDisposable
{
    private const int GatewayAttempts = 3;

    /// <summary>If half of the nodes behind a load balancer are old, one request in a million reaches only those.</summary>
    private const int MixedVersionAttempts = 20;

    private static readonly Request StatusRequest = Request.Get("/status");
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(2);

    /// <summary>A request that takes longer than this triggers a check for a missing leader.</summary>
    private static readonly TimeSpan SlowRequestThreshold = TimeSpan.FromSeconds(1);

    /// <summary>A longer delay is for the caller's policy to decide on, and to report.</summary>
    private static readonly TimeSpan MaxGatewayDelay = TimeSpan.FromSeconds(5);

    private readonly Func<Task<ConnectionSettings>>? _findLogin;
    private readonly HttpTransport _firstTransport;

    /// <summary>Guards the one replacement of the transport and the nodes, if a login is found late.</summary>
    private readonly Lock _lock = new();
    private volatile HttpTransport _transport;
    private int _hasCheckedLeader;

    public Connection(ConnectionSettings settings)
    {
        _findLogin = settings.FindLogin;
        _firstTransport = new HttpTransport(settings);
        _transport = _firstTransport;
        Nodes = new FailoverList(settings, ProbeAsync, GreetAsync);
        Time = settings.Time;
        Warn = settings.Warn;
    }

    public FailoverList Nodes { get; private set; }

    public TimeProvider Time { get; }

    public Action<string> Warn { get; }

    /// <summary>Fetches the status, and learns the other nodes from it.</summary>
    public Task<(StatusResponse Status, string Json)> GetStatusAsync(CancellationToken cancellation) => SendAsync(
        async node =>
        {
            string json = await SendToAsync(node, StatusRequest, Responses.ReadTextAsync, cancellation).ConfigureAwait(false);
            StatusResponse status = Responses.ParseStatus(json);
            if (!Nodes.TryAdopt(node, status))
            {
                throw Failures.Unreachable(node, $"{NodeAddress.NameOf(node)} is no longer a node of this cluster.");
            }

            return (status, json);
        },
        isRepeatable: true,
        cancellation);

    /// <summary>Like <see cref="GetStatusAsync"/>, but fails if a node is too old for this client.</summary>
    public async Task ConnectAsync(CancellationToken cancellation) =>
        Failures.ThrowIfTooOld((await GetStatusAsync(cancellation).ConfigureAwait(false)).Status);

    /// <exception cref="JobNodeException">There was no answer, or it was an error.</exception>
    public Task<T> SendAsync<T>(Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        // A download may already have written to its destination.
        bool isRepeatable = request.IsRepeatable && !request.IsTransfer;
        return SendAsync(node => SendToCapableNodeAsync(node, request, read, cancellation), isRepeatable, cancellation);
    }

    public void Dispose()
    {
        _firstTransport.Dispose();
        _transport.Dispose();
    }

    /// <summary>A node that was down could not show that it belongs to a login.</summary>
    private async Task FindLoginIfDueAsync(CancellationToken cancellation)
    {
        if (_findLogin is null || _transport != _firstTransport || _transport.HasSucceeded)
        {
            return;
        }

        ConnectionSettings found = await _findLogin().WaitAsync(cancellation).ConfigureAwait(false);
        lock (_lock)
        {
            if (found.Login is not null && _transport == _firstTransport)
            {
                _transport = new HttpTransport(found);
                Nodes = new FailoverList(found, ProbeAsync, GreetAsync);
            }
        }
    }

    /// <summary>Tries each given address at most once. Throws the most telling failure, and of equal ones the first.</summary>
    private async Task<T> SendAsync<T>(Func<Uri, Task<T>> send, bool isRepeatable, CancellationToken cancellation)
    {
        await FindLoginIfDueAsync(cancellation).ConfigureAwait(false);
        List<Uri> tried = [];
        List<JobNodeException> failures = [];
        Uri node = await Nodes.ChooseAsync(cancellation).ConfigureAwait(false);
        while (true)
        {
            try
            {
                return await send(node).ConfigureAwait(false);
            }
            catch (JobNodeException failure) when (failure.NeedsFailover)
            {
                tried.Add(node);
                failures.Add(failure);
                Nodes.FailOver(node);
                node = await Nodes.ChooseAsync(cancellation).ConfigureAwait(false);
                bool maySendAgain = failure.Kind == "node-removed"
                    || (failure.Kind == JobNodeException.Unreachable && (isRepeatable || failure.WasNotSent));
                if (!maySendAgain)
                {
                    throw;
                }
            }

            if (!Nodes.IsGiven(node) || tried.Contains(node))
            {
                throw Failures.OfSilence(failures) is { } silence
                    ? _transport.WithOrigin(silence)
                    : failures.MaxBy(Failures.RankOf)!;
            }
        }
    }

    /// <summary>During a rolling upgrade, a load balancer may pick a node that is too old for the request, and next time not.
    /// </summary>
    private async Task<T> SendToCapableNodeAsync<T>(
        Uri node, Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                Task<T> sending = SendToAsync(node, request, read, cancellation);
                await WarnIfNoLeaderAsync(node, sending, cancellation).ConfigureAwait(false);
                return await sending.ConfigureAwait(false);
            }
            catch (JobNodeException failure) when (failure.IsUnsupported && attempt < MixedVersionAttempts)
            {
                if (attempt == 1 && !await MayReachNewerNodeAsync(node, cancellation).ConfigureAwait(false))
                {
                    throw;
                }

                request = request with { ClosesConnection = true };
            }
        }
    }

    /// <exception cref="JobNodeException">A node is too old for this client, which is then the error to report.</exception>
    private async Task<bool> MayReachNewerNodeAsync(Uri node, CancellationToken cancellation)
    {
        StatusResponse status = Responses.ParseStatus(
            await SendToAsync(node, StatusRequest, Responses.ReadTextAsync, cancellation).ConfigureAwait(false));
        Failures.ThrowIfTooOld(status);
        bool hasMixedVersions = status.Nodes.Where(each => each.Alive).DistinctBy(each => each.Version).Skip(1).Any();
        bool isOneNode = status.Nodes.Count(each => each.ApiAddress == node.Authority) == 1;
        return hasMixedVersions && !isOneNode;
    }

    /// <summary>Repeats a request that a proxy could not deliver, since the proxy itself is evidently up.</summary>
    private Task<T> SendToAsync<T>(Uri node, Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        var retries = new RetryPolicy(Time)
        {
            Attempts = request.IsRepeatable ? GatewayAttempts : 1,
            IsFinal = (failure, _) => !failure.IsGatewayError || failure.RetryAfter > MaxGatewayDelay,
        };
        return retries.RunAsync(() => SendOrResendAsync(node, request, read, cancellation), cancellation);
    }

    /// <summary>Repeats a read whose connection broke, at once. If the node is dead, connecting fails just as quickly.</summary>
    private async Task<T> SendOrResendAsync<T>(Uri node, Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        try
        {
            return await _transport.SendAsync(node, request, read, cancellation).ConfigureAwait(false);
        }
        catch (JobNodeException failure) when (failure.WasCutOff && request.Method == HttpMethod.Get && !request.IsTransfer)
        {
            return await _transport.SendAsync(node, request, read, cancellation).ConfigureAwait(false);
        }
    }

    /// <returns>Null if the address gives no status in time.</returns>
    private async Task<StatusResponse?> ProbeAsync(Uri node)
    {
        using var timeout = new CancellationTokenSource(ProbeTimeout, Time);
        try
        {
            return Responses.ParseStatus(
                await _transport.SendAsync(node, StatusRequest, Responses.ReadTextAsync, timeout.Token).ConfigureAwait(false));
        }
        catch (Exception error) when (error is JobNodeException or OperationCanceledException or ObjectDisposedException)
        {
            return null;
        }
    }

    /// <returns>Null if no node answers in time.</returns>
    private async Task<NodeGreeting?> GreetAsync(Uri node)
    {
        using var timeout = new CancellationTokenSource(ProbeTimeout, Time);
        try
        {
            return await _transport.GreetAsync(node, timeout.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (error is OperationCanceledException or ObjectDisposedException)
        {
            return null;
        }
    }

    /// <summary>
    /// Warns, at most once, if a request is slow because there is no leader. The wait can be long: the node holds the request,
    /// and callers retry.
    /// </summary>
    private async Task WarnIfNoLeaderAsync(Uri node, Task sending, CancellationToken cancellation)
    {
        if (_hasCheckedLeader != 0)
        {
            return;
        }

        using (var threshold = new TimeoutTokenSource(SlowRequestThreshold, Time, cancellation))
        {
            await sending.WaitAsync(threshold.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        if (sending.IsCompleted || cancellation.IsCancellationRequested || Interlocked.Exchange(ref _hasCheckedLeader, 1) != 0)
        {
            return;
        }

        Task<StatusResponse?> probe = ProbeAsync(node);
        if (await Task.WhenAny(sending, probe).ConfigureAwait(false) == probe
            && await probe.ConfigureAwait(false) is { Leader: null } status)
        {
            // If the request fails, its error has the full advice.
            string advice = Failures.AdviseWithoutLeader(status.Nodes, status.Verdict?.Headline ?? "unknown");
            Warn($"waiting for {NodeAddress.NameOf(node)}, which has no leader. {advice}");
        }
    }
}
