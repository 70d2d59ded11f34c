using System.Net.Http.Headers;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Runtime;

namespace JobNode.Cli.Http;

/// <summary>
/// HTTP client for the node at <c>--node</c>. If that node fails, the next request goes to another one listed by <c>GET
/// /status</c>. Failures are thrown as <see cref="CliException"/>.
/// </summary>
internal sealed class ApiClient : IDisposable
{
    private const string StatusPath = "/status";

    /// <summary>Applies to everything but uploads and downloads. Longer than any long poll that a command makes.</summary>
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(15);

    /// <summary>A request that takes longer than this triggers a check for a missing leader.</summary>
    private static readonly TimeSpan SlowRequestThreshold = TimeSpan.FromSeconds(1);

    private readonly HttpClient _http;
    private readonly Action<string> _writeNotice;
    private int _hasWarned;

    public ApiClient(
        Uri node, string? token, X509Certificate2Collection? caCertificates, Action<string> writeNotice, TimeProvider time)
    {
        Time = time;
        _writeNotice = writeNotice;
        Nodes = new FailoverList(node);
        var handler = new SocketsHttpHandler { ConnectTimeout = TimeSpan.FromSeconds(5), UseProxy = false };
        handler.SslOptions.RemoteCertificateValidationCallback = TlsErrors.CreateValidator(time);
        if (caCertificates is not null)
        {
            handler.SslOptions.CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                RevocationMode = X509RevocationMode.NoCheck,
            };
            handler.SslOptions.CertificateChainPolicy.CustomTrustStore.AddRange(caCertificates);
        }

        _http = new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };
        _http.DefaultRequestHeaders.Accept.Add(new("application/json"));
        _http.DefaultRequestHeaders.Accept.Add(new("*/*", 0.1));
        _http.DefaultRequestHeaders.Authorization = token is null ? null : new("Bearer", token);
    }

    public TimeProvider Time { get; }

    public FailoverList Nodes { get; }

    /// <summary>The target of the next request, in <c>--node</c> syntax.</summary>
    public string Node => NodeAddress.NameOf(Nodes.Current);

    /// <summary>Fetches the status and refreshes the list of failover nodes.</summary>
    public async Task<(ClusterStatus Status, string Json)> GetStatusAsync(CancellationToken cancellation)
    {
        Uri target = Nodes.Current;
        string json = await SendAsync(HttpMethod.Get, StatusPath, cancellation);
        ClusterStatus status = Deserialize(json, ApiJson.Default.ClusterStatus);
        Nodes.Update(target, status);
        return (status, json);
    }

    /// <summary>
    /// Begins a command that works with jobs: fails fast if the cluster is unreachable or too old, and discovers other nodes for
    /// failover.
    /// </summary>
    public async Task ConnectAsync(CancellationToken cancellation) =>
        ApiErrors.ThrowIfTooOld((await GetStatusAsync(cancellation)).Status);

    /// <summary>Like <see cref="ConnectAsync"/>, for a command that stays with the node of <c>--node</c>.</summary>
    public async Task CheckVersionAsync(CancellationToken cancellation) =>
        ApiErrors.ThrowIfTooOld(await GetAsync(StatusPath, ApiJson.Default.ClusterStatus, cancellation));

    /// <summary>Directs the next request to another node, if one is known.</summary>
    public void FailOver() => Nodes.FailOver(Nodes.Current);

    public async Task<T> GetAsync<T>(string path, JsonTypeInfo<T> type, CancellationToken cancellation, bool ownJobs = false) =>
        Deserialize(await SendAsync(HttpMethod.Get, path, cancellation, ownJobs: ownJobs), type);

    /// <summary>Returns the raw JSON of the response. <paramref name="ownJobs"/> adds <c>Prefer: own-jobs</c>.</summary>
    public async Task<string> SendAsync(
        HttpMethod method,
        string path,
        CancellationToken cancellation,
        string? key = null,
        HttpContent? body = null,
        bool ownJobs = false,
        Action<HttpResponseHeaders>? onHeaders = null)
    {
        using var timeout = new TimeoutTokenSource(RequestTimeout, Time, cancellation);
        Uri target = Nodes.Current;
        try
        {
            string json = await SendCoreAsync(
                method, path, ReadResponseAsync, timeout.Token, body, key, ownJobs ? Ownership.OwnJobs : null);
            return json.TrimEnd();
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            Nodes.FailOver(target);
            throw ApiErrors.OfSilence(target, name => $"no answer from {name} within {RequestTimeout.TotalSeconds} s.");
        }

        Task<string> ReadResponseAsync(HttpResponseMessage response)
        {
            onHeaders?.Invoke(response.Headers);
            return response.Content.ReadAsStringAsync(timeout.Token);
        }
    }

    /// <summary>Runs an upload or download without a timeout, for as long as its node responds to probes.</summary>
    public async Task<T> TransferAsync<T>(
        HttpMethod method,
        string path,
        Func<HttpResponseMessage, CancellationToken, Task<T>> read,
        CancellationToken cancellation,
        HttpContent? body = null,
        string? key = null,
        string? preference = null)
    {
        Uri target = Nodes.Current;
        try
        {
            return await UploadWatchdog.RunAsync(
                token => SendCoreAsync(method, path, response => read(response, token), token, body, key, preference),
                _http,
                new Uri(target, "livez"),
                Time,
                cancellation);
        }
        catch (TimeoutException)
        {
            Nodes.FailOver(target);
            throw ApiErrors.OfSilence(target, name => $"{name} stopped responding.");
        }
    }

    /// <exception cref="IOException">The destination cannot be written.</exception>
    public Task<HttpResponseHeaders> DownloadAsync(string path, Stream destination, CancellationToken cancellation) =>
        TransferAsync(
            HttpMethod.Get,
            path,
            async (response, token) =>
            {
                await using Stream source = await response.Content.ReadAsStreamAsync(token);
                byte[] buffer = new byte[1 << 16];
                while (await ReadAsync(source, buffer, token) is var count and > 0)
                {
                    await destination.WriteAsync(buffer.AsMemory(0, count), token);
                }

                return response.Headers;
            },
            cancellation);

    public static T Deserialize<T>(string json, JsonTypeInfo<T> type) => Deserialize(Encoding.UTF8.GetBytes(json), type);

    public static T Deserialize<T>(ReadOnlySpan<byte> json, JsonTypeInfo<T> type)
    {
        try
        {
            return JsonSerializer.Deserialize(json, type) ?? throw new JsonException("it is null");
        }
        catch (JsonException error)
        {
            throw new CliException($"the response is not what this version of jobnode expects: {error.Message}");
        }
    }

    public static string NewKey() => $"cli-{Guid.NewGuid():N}";

    public void Dispose() => _http.Dispose();

    /// <summary>Reports a dropped connection as a network failure, distinct from the destination's I/O errors.</summary>
    public static async Task<int> ReadAsync(Stream source, Memory<byte> buffer, CancellationToken cancellation)
    {
        try
        {
            return await source.ReadAsync(buffer, cancellation);
        }
        catch (IOException error)
        {
            throw new HttpRequestException(error.Message, error);
        }
    }

    /// <summary>A proxy may name a date, or no delay at all, which must not make a wait spin.</summary>
    private TimeSpan? RetryAfterOf(HttpResponseMessage response) =>
        (response.Headers.RetryAfter?.Delta ?? response.Headers.RetryAfter?.Date - Time.GetUtcNow()) is { } delay
            ? TimeSpan.FromSeconds(Math.Clamp(delay.TotalSeconds, 0.1, 3600))
            : null;

    private async Task<T> SendCoreAsync<T>(
        HttpMethod method,
        string path,
        Func<HttpResponseMessage, Task<T>> read,
        CancellationToken cancellation,
        HttpContent? body = null,
        string? key = null,
        string? preference = null)
    {
        Uri target = Nodes.Current;
        using var request = new HttpRequestMessage(method, new Uri(target, path.TrimStart('/'))) { Content = body };

        // Let the node reject a large body before it is sent. For a list of jobs, that is not worth a round trip.
        request.Headers.ExpectContinue = body is { Headers.ContentLength: null or >= 16 << 20 };
        if (key is not null)
        {
            request.Headers.Add(JobEndpoints.KeyHeader, key);
        }

        if (preference is not null)
        {
            request.Headers.Add(Ownership.PreferHeader, preference);
        }

        try
        {
            Task<HttpResponseMessage> sending = _http.SendAsync(
                request, HttpCompletionOption.ResponseHeadersRead, cancellation);
            using (var threshold = new TimeoutTokenSource(SlowRequestThreshold, Time, cancellation))
            {
                await ((Task)sending.WaitAsync(threshold.Token)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            if (path != StatusPath && !sending.IsCompleted)
            {
                await WarnIfNoLeaderAsync(target, sending, cancellation);
            }

            using HttpResponseMessage response = await sending;
            if (response.IsSuccessStatusCode)
            {
                return await read(response);
            }

            CliException rejection = ApiErrors.FindAirPlay(target, response) ?? ApiErrors.OfResponse(
                target, response.StatusCode, await response.Content.ReadAsStringAsync(cancellation), RetryAfterOf(response));
            if (rejection.Code == ExitCode.NoLeader)
            {
                Nodes.FailOver(target);
            }
            else if (path != StatusPath && ApiErrors.IsUnsupported(rejection))
            {
                // If the node is too old, that is the error to report.
                await CheckVersionAsync(cancellation);
            }

            throw rejection;
        }
        catch (HttpRequestException error)
        {
            Nodes.FailOver(target);
            throw ApiErrors.OfNetwork(target, error);
        }
    }

    /// <summary>
    /// Warns, at most once, if a request is slow because there is no leader. The wait can be long: the node holds the request,
    /// and commands retry.
    /// </summary>
    private async Task WarnIfNoLeaderAsync(Uri target, Task sending, CancellationToken cancellation)
    {
        if (Interlocked.Exchange(ref _hasWarned, 1) != 0)
        {
            return;
        }

        using var timeout = new TimeoutTokenSource(SlowRequestThreshold, Time, cancellation);
        try
        {
            string json = await _http.GetStringAsync(new Uri(target, StatusPath[1..]), timeout.Token);
            if (Deserialize(json, ApiJson.Default.ClusterStatus) is { Leader: null } status && !sending.IsCompleted)
            {
                _writeNotice($"waiting for {NodeAddress.NameOf(target)}, which has no leader. {status.Verdict}");
            }
        }
        catch (Exception error) when (error is HttpRequestException or CliException
            || (error is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            // Best effort: the pending request reports its own failure.
        }
    }
}
