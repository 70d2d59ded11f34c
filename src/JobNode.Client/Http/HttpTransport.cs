using System.Net.Http.Headers;
using System.Net.Sockets;
using JobNode.Client.Api;
using JobNode.Client.Runtime;

namespace JobNode.Client.Http;

/// <summary>Reads a successful response.</summary>
internal delegate Task<T> ResponseReader<T>(HttpResponseMessage response, CancellationToken cancellation);

/// <summary>What a node tells a caller without a token.</summary>
/// <param name="ClusterId">Null before 0.36, and until the node has joined a cluster.</param>
internal sealed record NodeGreeting(string? ClusterId);

/// <summary>Sends one request to one address, once. It owns the connections and the token.</summary>
internal sealed class HttpTransport : IDisposable
{
    private readonly ConnectionSettings _settings;
    private readonly Failures _failures;

    /// <summary>The check of a certificate does not learn the port, so each <see cref="NodeTrust"/> needs a client.</summary>
    private readonly HttpClient _toNamed;
    private readonly HttpClient _toOthers;
    private volatile string? _token;
    private volatile bool _hasSucceeded;

    public HttpTransport(ConnectionSettings settings)
    {
        _settings = settings;
        _failures = new Failures(settings.Names, settings.Time) { SuggestsServe = !settings.HasLostNode };
        _toNamed = settings.HttpClient ?? CreateClient(settings, isNamed: true);
        _toOthers = settings.HttpClient ?? CreateClient(settings, isNamed: false);
        _token = settings.Token;
    }

    public bool HasSucceeded => _hasSucceeded;

    /// <summary>Reports a dropped connection as a network failure, distinct from the I/O errors of a destination.</summary>
    public static async Task<int> ReadAsync(Stream source, Memory<byte> buffer, CancellationToken cancellation)
    {
        try
        {
            return await source.ReadAsync(buffer, cancellation).ConfigureAwait(false);
        }
        catch (IOException error)
        {
            throw new HttpRequestException(error.Message, error);
        }
    }

    /// <exception cref="JobNodeException">There was no answer, or it was an error.</exception>
    public async Task<T> SendAsync<T>(Uri node, Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        try
        {
            T result = await SendWithTokenAsync(node, request, read, cancellation).ConfigureAwait(false);
            _hasSucceeded = true;
            return result;
        }
        catch (JobNodeException failure) when (ConcernsOrigin(failure))
        {
            throw WithOrigin(failure);
        }
    }

    /// <summary>Asks <c>/livez</c> without the token, and follows no redirect.</summary>
    /// <returns>Null if no node answers there.</returns>
    public async Task<NodeGreeting?> GreetAsync(Uri node, CancellationToken cancellation)
    {
        using HttpRequestMessage message = CreateMessage(new Uri(node, "livez"), Request.Get("/livez"), token: null);
        try
        {
            using HttpResponseMessage response = await ClientOf(node)
                .SendAsync(message, HttpCompletionOption.ResponseHeadersRead, cancellation).ConfigureAwait(false);
            if (response.Headers.TryGetValues(ApiHeaders.Cluster, out IEnumerable<string>? ids))
            {
                return new NodeGreeting(ids.First());
            }

            return response.Headers.Contains(ApiHeaders.Node) ? new NodeGreeting(ClusterId: null) : null;
        }
        catch (Exception error) when (error is HttpRequestException or SocketException || Failures.IsFromResilienceHandler(error))
        {
            return null;
        }
    }

    /// <summary>Adds where the address and the credentials came from, if that may explain the failure.</summary>
    public JobNodeException WithOrigin(JobNodeException failure)
    {
        string? advice = failure.Kind == JobNodeException.Unreachable ? _settings.Login?.UnreachableAdvice : null;
        return ConcernsOrigin(failure) ? failure.Copy($"{failure.Message} {_settings.Origin} {advice}".TrimEnd()) : failure;
    }

    public void Dispose()
    {
        if (_settings.HttpClient is null)
        {
            _toNamed.Dispose();
            _toOthers.Dispose();
        }
    }

    /// <summary>A login explains only the address and the credentials. Any other hint applies until a node answers.</summary>
    private bool ConcernsOrigin(JobNodeException failure) => _settings.Origin is not null
        && (_settings.Login is null ? !_hasSucceeded : failure is { Problem: null } or { Status: 401 or 403 });

    /// <summary>If the token is rejected and its file has a new one, this sends the request again.</summary>
    private async Task<T> SendWithTokenAsync<T>(Uri node, Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        string? token = _token;
        try
        {
            return await SendWithTimeoutAsync(node, request, read, cancellation).ConfigureAwait(false);
        }
        catch (JobNodeException failure) when (failure.Status == 401 && _settings.ReadToken is not null)
        {
            if (ReloadToken() == token)
            {
                throw;
            }
        }

        return await SendWithTimeoutAsync(node, request, read, cancellation).ConfigureAwait(false);
    }

    private static HttpClient CreateClient(ConnectionSettings settings, bool isNamed)
    {
        var handler = new SocketsHttpHandler
        {
            ConnectTimeout = TimeSpan.FromSeconds(5),
            ConnectCallback = (context, cancellation) => Dialer.ConnectAsync(context.DnsEndPoint, settings.Time, cancellation),
            UseProxy = false,
            AllowAutoRedirect = false,

            // A long-lived client must notice when a name points to other machines.
            PooledConnectionLifetime = TimeSpan.FromMinutes(5),
        };
        var trust = new NodeTrust(settings.CaCertificates, IsClusterCa: settings.Login is not null, isNamed);
        handler.SslOptions = trust.CreateOptions(
            (host, certificate, chain) => TlsErrors.Explain(host, certificate, chain, settings.Names, settings.Time.GetUtcNow()));
        return new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };
    }

    private HttpClient ClientOf(Uri node) => !_settings.UsesSavedNodes && _settings.Nodes.Contains(node) ? _toNamed : _toOthers;

    private string? ReloadToken()
    {
        try
        {
            _token = _settings.ReadToken!();
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            _settings.Warn($"the token was rejected, and its file cannot be read again: {error.Message}");
        }

        return _token;
    }

    private async Task<T> SendWithTimeoutAsync<T>(
        Uri node, Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(request.Timeout, _settings.Time, cancellation);
        try
        {
            Task<T> exchange = request.IsTransfer
                ? UploadWatchdog.RunAsync(
                    stop => ExchangeAsync(node, request, read, stop),
                    ClientOf(node), new Uri(node, "livez"), _settings.Time, timeout.Token)
                : ExchangeAsync(node, request, read, timeout.Token);
            return await exchange.ConfigureAwait(false);
        }
        catch (HttpRequestException error)
        {
            throw _failures.OfNetwork(node, error);
        }
        catch (SocketException error)
        {
            // HttpClient lets this through if a connection is reset just after it was made, as when a node dies.
            throw _failures.OfNetwork(node, new HttpRequestException(HttpRequestError.ConnectionError, error.Message, error));
        }
        catch (Exception error) when (Failures.IsFromResilienceHandler(error))
        {
            throw Failures.Unreachable(node, $"no answer from {NodeAddress.NameOf(node)}: {error.Message}", error);
        }
        catch (TimeoutException)
        {
            throw Failures.Unreachable(node, $"{NodeAddress.NameOf(node)} stopped responding.");
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            // The caller's own HttpClient may have a shorter timeout.
            string limit = timeout.IsCancellationRequested ? $"within {(long)request.Timeout.TotalSeconds} s" : "in time";
            throw Failures.Unreachable(node, $"no answer from {NodeAddress.NameOf(node)} {limit}.", silence: "timed out");
        }
    }

    private async Task<T> ExchangeAsync<T>(Uri node, Request request, ResponseReader<T> read, CancellationToken cancellation)
    {
        var url = new Uri(node, request.Path.TrimStart('/'));
        for (int hops = 0; ; hops++)
        {
            string? token = _token;

            // A request that began before the login was found may still have an address without TLS.
            bool sendsToken = Redirects.IsSameOrigin(node, url) && (_settings.Login is null || url.Scheme == Uri.UriSchemeHttps);

            // The message is not disposed, because that would dispose its body, which may be sent again.
            HttpRequestMessage message = CreateMessage(url, request, sendsToken ? token : null);
            using HttpResponseMessage response = await ClientOf(node)
                .SendAsync(message, HttpCompletionOption.ResponseHeadersRead, cancellation).ConfigureAwait(false);

            // The caller's own HttpClient follows redirects by itself, and changes the message as it does.
            Uri reached = message.RequestUri ?? url;
            bool lacksToken = (int)response.StatusCode == 401 && token is not null && message.Headers.Authorization is null;
            if (message.Method != request.Method || lacksToken)
            {
                throw _failures.OfRedirect(node, request, reached);
            }

            if (Redirects.TargetOf(response, reached) is { } target)
            {
                bool follows = hops < Redirects.MaxHops && _settings.HttpClient is null
                    && Redirects.MayFollow(request.Method, response.StatusCode, url, target);
                url = follows ? target : throw _failures.OfRedirect(node, request, target, (int)response.StatusCode);
                continue;
            }

            if (!response.IsSuccessStatusCode)
            {
                throw _failures.OfResponse(node, response, await response.ReadTextAsync(cancellation).ConfigureAwait(false));
            }

            return await read(response, cancellation).ConfigureAwait(false);
        }
    }

    private static HttpRequestMessage CreateMessage(Uri url, Request request, string? token)
    {
        var message = new HttpRequestMessage(request.Method, url) { Content = request.Body };
        HttpRequestHeaders headers = message.Headers;
        headers.Accept.Add(new("application/json"));
        headers.Accept.Add(new("*/*", 0.1));
        headers.Authorization = token is null ? null : new("Bearer", token);
        headers.ConnectionClose = request.ClosesConnection ? true : null;

        // Let the node reject a large body before it is sent. For a list of jobs, that is not worth a round trip.
        headers.ExpectContinue = request.Body is { Headers.ContentLength: >= 16 << 20 };
        if (request.IdempotencyKey is not null)
        {
            headers.Add(ApiHeaders.IdempotencyKey, request.IdempotencyKey);
        }

        if (request.Preference is not null)
        {
            headers.Add(ApiHeaders.Prefer, request.Preference);
        }

        return message;
    }
}
