using System.CommandLine;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Api.Legacy;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Runtime;
using JobNode.Settings;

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

    private readonly Uri _seedNode;
    private readonly HttpClient _http;
    private readonly Action<string> _writeNotice;
    private int _hasWarned;

    /// <summary>The first entry receives the next request. Copy-on-write, because uploads run concurrently.</summary>
    private IReadOnlyList<Uri> _nodes;

    public ApiClient(
        Uri node, string? token, X509Certificate2Collection? caCertificates, Action<string> writeNotice, TimeProvider time)
    {
        Time = time;
        _seedNode = node;
        _writeNotice = writeNotice;
        _nodes = [node];
        var handler = new SocketsHttpHandler { ConnectTimeout = TimeSpan.FromSeconds(5), UseProxy = false };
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

    /// <summary>The target of the next request, in <c>--node</c> syntax.</summary>
    public string Node => NodeAddress.NameOf(_nodes[0]);

    /// <summary>Fetches the status and refreshes the list of failover nodes.</summary>
    public async Task<(ClusterStatus Status, string Json)> GetStatusAsync(CancellationToken cancellation)
    {
        Uri target = _nodes[0];
        string json = await SendAsync(HttpMethod.Get, StatusPath, cancellation);
        ClusterStatus status = Deserialize(json, ApiJson.Default.ClusterStatus);

        // A new leader may not know every address yet, so keep the old ones until it does.
        bool isComplete = status.Nodes.All(node => node.ApiAddress is not null);
        _nodes =
        [
            .. status.Nodes.Select(node => node.ApiAddress is { } address ? NodeAddress.Parse(address, target.Scheme) : null)
                .OfType<Uri>()
                .Concat(isComplete ? [] : _nodes)
                .Prepend(_seedNode)
                .Prepend(target)
                .Distinct(),
        ];
        return (status, json);
    }

    /// <summary>Directs the next request to another node, if one is known.</summary>
    public void FailOver() => FailOver(_nodes[0]);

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
        Uri target = _nodes[0];
        try
        {
            string json = await SendCoreAsync(method, path, ReadResponseAsync, timeout.Token, body, key, ownJobs);
            return json.TrimEnd();
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            FailOver(target);
            throw new CliException(
                ExitCode.Unreachable, $"no answer from {NodeAddress.NameOf(target)} within {RequestTimeout.TotalSeconds} s.");
        }

        Task<string> ReadResponseAsync(HttpResponseMessage response)
        {
            onHeaders?.Invoke(response.Headers);
            return ReadAsync(target, response, timeout.Token);
        }
    }

    /// <summary>Sends a mutating request and prints the response's message.</summary>
    /// <remarks>With a key, an unanswered request is retried once, which also fences off a delayed duplicate.</remarks>
    public async Task ChangeAsync(
        ParseResult parsed,
        HttpMethod method,
        string path,
        CancellationToken cancellation,
        string? key = null,
        bool ownJobs = false)
    {
        string json;
        try
        {
            json = await SendAsync(method, path, cancellation, key, ownJobs: ownJobs);
        }
        catch (CliException failure) when (key is not null && failure.Code == ExitCode.Unreachable)
        {
            json = await SendAsync(method, path, cancellation, key, ownJobs: ownJobs);
        }

        await parsed.Out.WriteLineAsync(parsed.AsJson ? json : Deserialize(json, ApiJson.Default.Done).Detail);
    }

    /// <summary>Uploads a job.</summary>
    public Task<EnqueuedJob> EnqueueAsync(Stream body, string query, string key, CancellationToken cancellation)
    {
        var content = new StreamContent(body, 256 << 10);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/octet-stream");
        return TransferAsync(
            token => SendCoreAsync(
                HttpMethod.Put,
                $"/enqueue?{query}",
                async response => new EnqueuedJob(
                    Deserialize(await response.Content.ReadAsStringAsync(token), ApiJson.Default.EnqueuedJob).Id,
                    response.Headers.Contains(JobEndpoints.ReplayedHeader)),
                token,
                content,
                key),
            cancellation);
    }

    /// <summary>Sends lines to <c>POST /jobs</c>.</summary>
    /// <param name="path">The route and its query.</param>
    /// <param name="lines">NDJSON.</param>
    /// <param name="jobs">Receives the job of each line that is accepted, even if another is not.</param>
    /// <param name="cancellation">Ends the command.</param>
    /// <exception cref="CliException">A line was refused or not answered.</exception>
    public async Task EnqueueManyAsync(
        string path, ReadOnlyMemory<byte> lines, EnqueuedJob?[] jobs, CancellationToken cancellation)
    {
        Uri target = _nodes[0];
        var content = new ReadOnlyMemoryContent(lines);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/x-ndjson");
        string response = await TransferAsync(
            token => SendCoreAsync(HttpMethod.Post, path, response => response.Content.ReadAsStringAsync(token), token, content),
            cancellation);
        CliException? rejection = null;
        foreach ((int index, string line) in response.Split('\n', StringSplitOptions.RemoveEmptyEntries).Index())
        {
            if (Deserialize(line, ApiJson.Default.EnqueuedJob) is { Id: not null } job)
            {
                jobs[index] = job;
            }
            else
            {
                rejection ??= ToException(target, (HttpStatusCode)Deserialize(line, ApiJson.Default.ProblemView).Status, line);
            }
        }

        rejection ??= jobs.Contains(null) ? new CliException(ExitCode.Unreachable, "the response was cut off.") : null;
        if (rejection is not null)
        {
            FailOver(rejection.Code == ExitCode.Failed ? null : target);
            throw rejection;
        }
    }

    /// <exception cref="IOException">The destination cannot be written.</exception>
    public Task<HttpResponseHeaders> DownloadAsync(
        string path, Stream destination, CancellationToken cancellation) => TransferAsync(
        token => SendCoreAsync(
            HttpMethod.Get,
            path,
            async response =>
            {
                await using Stream source = await response.Content.ReadAsStreamAsync(token);
                byte[] buffer = new byte[1 << 16];
                while (await ReadAsync(source, buffer, token) is var count and > 0)
                {
                    await destination.WriteAsync(buffer.AsMemory(0, count), token);
                }

                return response.Headers;
            },
            token),
        cancellation);

    public static T Deserialize<T>(string json, JsonTypeInfo<T> type)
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

    private static Task<string> ReadAsync(Uri node, HttpResponseMessage response, CancellationToken cancellation) =>
        response.Content.Headers.ContentType?.MediaType != LegacyEndpoints.EventStream
            ? response.Content.ReadAsStringAsync(cancellation)
            : throw new CliException(
                $"{NodeAddress.NameOf(node)} runs an earlier version of jobnode, which has no event history. Try another node.");

    /// <summary>Reports a dropped connection as a network failure, distinct from the destination's I/O errors.</summary>
    private static async Task<int> ReadAsync(Stream source, byte[] buffer, CancellationToken cancellation)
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

    private async Task<T> SendCoreAsync<T>(
        HttpMethod method,
        string path,
        Func<HttpResponseMessage, Task<T>> read,
        CancellationToken cancellation,
        HttpContent? body = null,
        string? key = null,
        bool ownJobs = false)
    {
        Uri target = _nodes[0];
        using var request = new HttpRequestMessage(method, new Uri(target, path.TrimStart('/'))) { Content = body };

        // Let the node reject a large body before it is sent.
        request.Headers.ExpectContinue = body is { Headers.ContentLength: null or >= 1 << 20 };
        if (key is not null)
        {
            request.Headers.Add(JobEndpoints.KeyHeader, key);
        }

        if (ownJobs)
        {
            request.Headers.Add(Ownership.PreferHeader, Ownership.OwnJobs);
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

            CliException rejection = ToException(
                target, response.StatusCode, await response.Content.ReadAsStringAsync(cancellation));
            if (rejection.Code == ExitCode.NoLeader)
            {
                FailOver(target);
            }

            throw rejection;
        }
        catch (HttpRequestException error)
        {
            FailOver(target);
            string reason = (error.InnerException ?? error).Message.TrimEnd('.');
            string advice = reason.Contains(nameof(X509ChainStatusFlags.NotTimeValid), StringComparison.Ordinal)
                ? "The node's certificate has expired, or a clock is wrong. Replace its --api-cert; no restart is needed."
                : error.HttpRequestError == HttpRequestError.SecureConnectionError
                ? "The node's certificate must be valid for this host name. If you use your own CA, add --ca FILE."
                : target.Scheme == Uri.UriSchemeHttps
                    ? "Choose another node with --node."
                    : "Start a node with 'jobnode serve', or choose another with --node (https://HOST:PORT for HTTPS).";
            throw new CliException(ExitCode.Unreachable, $"no answer from {NodeAddress.NameOf(target)}: {reason}. {advice}");
        }
    }

    /// <summary>Runs a transfer without a timeout, for as long as its node responds to probes.</summary>
    private async Task<T> TransferAsync<T>(Func<CancellationToken, Task<T>> transfer, CancellationToken cancellation)
    {
        Uri target = _nodes[0];
        try
        {
            return await UploadWatchdog.RunAsync(transfer, _http, new Uri(target, "livez"), Time, cancellation);
        }
        catch (TimeoutException)
        {
            FailOver(target);
            throw new CliException(ExitCode.Unreachable, $"{NodeAddress.NameOf(target)} stopped responding.");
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

    /// <summary>Moves a failed node to the end of the list, unless a concurrent request already has.</summary>
    private void FailOver(Uri? failed)
    {
        IReadOnlyList<Uri> nodes = _nodes;
        if (nodes[0] == failed)
        {
            _nodes = [.. nodes.Skip(1), failed];
        }
    }

    private static CliException ToException(Uri node, HttpStatusCode status, string json)
    {
        ProblemView? problem = null;
        try
        {
            problem = JsonSerializer.Deserialize(json, ApiJson.Default.ProblemView);
        }
        catch (JsonException)
        {
            // Not a jobnode response; only the status code can be reported.
        }

        return new CliException(
            status == HttpStatusCode.ServiceUnavailable ? ExitCode.NoLeader : ExitCode.Failed,
            json.Contains("HTTP/2 only endpoint", StringComparison.Ordinal)
                ? $"{NodeAddress.NameOf(node)} is the port for the other nodes of the cluster. --node needs the API port "
                    + $"({HostPort.DefaultApiPort} by default)."
                : problem?.Type == "/problems/parameter-invalid"
                ? $"{NodeAddress.NameOf(node)} runs an earlier version of jobnode, which does not support this: upgrade it. "
                    + $"({problem.Detail})"
                : problem?.Detail is null
                ? $"{NodeAddress.NameOf(node)} returned {(int)status} without details. Is it running jobnode?"
                : $"{problem.Title}: {problem.Detail}")
        {
            Problem = problem,
        };
    }
}
