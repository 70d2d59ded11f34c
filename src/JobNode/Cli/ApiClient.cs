using System.CommandLine;
using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Api.Legacy;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary>
/// Calls the API of the node at <c>--node</c>. When that node fails, the next call goes to another one that
/// <c>GET /status</c> has listed. Failures end the verb with an error message and an exit code.
/// </summary>
internal sealed class ApiClient : IDisposable
{
    private const string StatusPath = "/status";
    private const string TokenVariable = "JOBNODE_TOKEN";

    /// <summary>Time-out for answers, except to uploads. Longer than any wait that a verb requests.</summary>
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(15);

    /// <summary>After this time without an answer, people want to know why.</summary>
    private static readonly TimeSpan SlowRequestThreshold = TimeSpan.FromSeconds(1);

    private readonly Uri _seedNode;
    private readonly HttpClient _http;
    private readonly TextWriter _errors;
    private int _hasWarned;

    /// <summary>The first one gets the next call. Never changed in place, since uploads run in parallel.</summary>
    private IReadOnlyList<Uri> _nodes;

    private ApiClient(Uri node, string? token, X509Certificate2Collection? caCertificates, TextWriter errors, TimeProvider time)
    {
        Time = time;
        _seedNode = node;
        _errors = errors;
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

    /// <summary>The node that the next call goes to, as <c>--node</c> reads it.</summary>
    public string Node => NameOf(_nodes[0]);

    public static void AddFlags(Command verb)
    {
        verb.Add(Flags.Value(
            "--node",
            "HOST:PORT",
            "API of any node (default 127.0.0.1:5000).",
            (string text, out string? hint) =>
            {
                hint = null;
                return ParseNode(text, "http") is null ? null : text;
            },
            "HOST:PORT or https://HOST:PORT").Alias("-n"));
        verb.Add(Flags.Path("--ca", "FILE", "CA certificate to check an HTTPS node's certificate with."));
        verb.Add(Flags.Path("--token-file", "FILE", $"File with the API token; or set {TokenVariable} to the token."));

        // Hidden, because every user of the machine can read command lines. It exists for its variable.
        verb.Add(new Option<string?>("--token") { Hidden = true });
    }

    public static ApiClient Create(ParseResult parsed)
    {
        string? ca = parsed.GetValue<string>("--ca");
        string node = parsed.GetValue<string>("--node") ?? "127.0.0.1:5000";
        Uri address = ParseNode(node, ca is null ? "http" : "https")!;
        if (address.Scheme == Uri.UriSchemeHttps)
        {
            CertificateFile.RequireOpenSsl();
        }

        string? token = parsed.GetValue<string>("--token-file") is { } file
            ? new TokenFile(file, hasScopes: false).First
            : parsed.GetValue<string>("--token") is { Length: > 0 } text
            ? TokenFile.ParseToken(text) ?? throw new CliException(
                ExitCode.Usage,
                $"{TokenVariable} is not a token: it may only have letters, digits and -._~+/=. Copy it again, or use "
                + "--token-file.")
            : null;
        return new ApiClient(address, token, ca is null ? null : CertificateFile.Read(ca), parsed.Error, parsed.Time);
    }

    /// <summary>Also learns where the other nodes are.</summary>
    public async Task<(ClusterStatus Status, string Json)> GetStatusAsync(CancellationToken cancellation)
    {
        Uri target = _nodes[0];
        string json = await SendAsync(HttpMethod.Get, StatusPath, cancellation);
        ClusterStatus status = Deserialize(json, ApiJson.Default.ClusterStatus);

        // A new leader may not know all addresses yet, so the old ones are kept until it does.
        bool isComplete = status.Nodes.All(node => node.ApiAddress is not null);
        _nodes =
        [
            .. status.Nodes.Select(node => node.ApiAddress is { } address ? ParseNode(address, target.Scheme) : null)
                .OfType<Uri>()
                .Concat(isComplete ? [] : _nodes)
                .Prepend(_seedNode)
                .Prepend(target)
                .Distinct(),
        ];
        return (status, json);
    }

    /// <summary>Sends the next call to another node, if any is known.</summary>
    public void FailOver() => FailOver(_nodes[0]);

    public async Task<T> GetAsync<T>(string path, JsonTypeInfo<T> type, CancellationToken cancellation) =>
        Deserialize(await SendAsync(HttpMethod.Get, path, cancellation), type);

    /// <summary>Returns the answer's JSON unchanged.</summary>
    public async Task<string> SendAsync(
        HttpMethod method, string path, CancellationToken cancellation, string? key = null, HttpContent? body = null)
    {
        using var timeout = new TimeoutTokenSource(RequestTimeout, Time, cancellation);
        Uri target = _nodes[0];
        try
        {
            string json = await SendCoreAsync(
                method, path, response => ReadAsync(target, response, timeout.Token), timeout.Token, body, key);
            return json.TrimEnd();
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            FailOver(target);
            throw new CliException(ExitCode.Unreachable, $"no answer from {NameOf(target)} within {RequestTimeout.TotalSeconds} s.");
        }
    }

    /// <summary>Makes a change, and prints the sentence that the node answers.</summary>
    /// <remarks>With a key, a call that gets no answer is retried once, which also stops a late copy of it.</remarks>
    public async Task ChangeAsync(
        ParseResult parsed, HttpMethod method, string path, CancellationToken cancellation, string? key = null)
    {
        string json;
        try
        {
            json = await SendAsync(method, path, cancellation, key);
        }
        catch (CliException failure) when (key is not null && failure.Code == ExitCode.Unreachable)
        {
            json = await SendAsync(method, path, cancellation, key);
        }

        await parsed.Out.WriteLineAsync(parsed.AsJson ? json : Deserialize(json, ApiJson.Default.Done).Detail);
    }

    /// <summary>Sends a job. Returns its id, and whether an earlier call with the same key had created it.</summary>
    public Task<(string Id, bool IsDuplicate)> EnqueueAsync(
        Stream body, string query, string key, CancellationToken cancellation)
    {
        var content = new StreamContent(body, 256 << 10);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/octet-stream");
        return TransferAsync(
            token => SendCoreAsync(
                HttpMethod.Put,
                $"/enqueue?{query}",
                async response =>
                {
                    string json = await response.Content.ReadAsStringAsync(token);
                    return (Deserialize(json, ApiJson.Default.EnqueuedJob).Id, response.Headers.Contains(JobEndpoints.ReplayedHeader));
                },
                token,
                content,
                key),
            cancellation);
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
            throw new CliException($"the answer is not what this version of jobnode expects: {error.Message}");
        }
    }

    public static string NewKey() => $"cli-{Guid.NewGuid():N}";

    public void Dispose() => _http.Dispose();

    private static Task<string> ReadAsync(Uri node, HttpResponseMessage response, CancellationToken cancellation) =>
        response.Content.Headers.ContentType?.MediaType != LegacyEndpoints.EventStream
            ? response.Content.ReadAsStringAsync(cancellation)
            : throw new CliException(
                $"{NameOf(node)} runs an earlier version of jobnode, which keeps no events. Ask another node.");

    /// <summary>Reports a lost connection like one that could not be made.</summary>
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

    /// <summary>Reads HOST[:5000] or a URL, or returns null. A proxy may serve the API below a path.</summary>
    private static Uri? ParseNode(string text, string scheme)
    {
        string url = text.Contains("://", StringComparison.Ordinal) ? text.Trim()
            : HostPort.TryParse(text, HostPort.DefaultApiPort, out HostPort endpoint, out _) ? $"{scheme}://{endpoint}"
            : "";
        if (!Uri.TryCreate(url, UriKind.Absolute, out Uri? node) || node.Scheme is not ("http" or "https"))
        {
            return null;
        }

        // Calls are relative to it, so its path must end with a slash. Only IdnHost has the zone of an address such as
        // fe80::1%eth0, which URLs write as %25eth0.
        string root = node.GetComponents(UriComponents.SchemeAndServer | UriComponents.Path, UriFormat.UriEscaped);
        string host = node.HostNameType == UriHostNameType.IPv6 ? $"[{node.IdnHost.Replace("%25", "%")}]" : node.Host;
        return new Uri($"{root.Replace(node.Host, host).TrimEnd('/')}/");
    }

    private static string NameOf(Uri node) =>
        (node.Scheme == Uri.UriSchemeHttp && node.AbsolutePath == "/" ? node.OriginalString["http://".Length..]
            : node.OriginalString).TrimEnd('/');

    private async Task<T> SendCoreAsync<T>(
        HttpMethod method,
        string path,
        Func<HttpResponseMessage, Task<T>> read,
        CancellationToken cancellation,
        HttpContent? body = null,
        string? key = null)
    {
        Uri target = _nodes[0];
        using var request = new HttpRequestMessage(method, new Uri(target, path.TrimStart('/'))) { Content = body };

        // A large body is sent only after the node has agreed to take it.
        request.Headers.ExpectContinue = body is { Headers.ContentLength: null or >= 1 << 20 };
        if (key is not null)
        {
            request.Headers.Add(JobEndpoints.KeyHeader, key);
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
                    ? "Name another node with --node."
                    : "Start a node with 'jobnode serve', or name another with --node (https://HOST:PORT for HTTPS).";
            throw new CliException(ExitCode.Unreachable, $"no answer from {NameOf(target)}: {reason}. {advice}");
        }
    }

    /// <summary>Makes a call that may take as long as its node is alive.</summary>
    private async Task<T> TransferAsync<T>(Func<CancellationToken, Task<T>> transfer, CancellationToken cancellation)
    {
        Uri target = _nodes[0];
        try
        {
            return await TransferWatchdog.RunAsync(transfer, _http, new Uri(target, "livez"), Time, cancellation);
        }
        catch (TimeoutException)
        {
            FailOver(target);
            throw new CliException(ExitCode.Unreachable, $"{NameOf(target)} does not answer any more.");
        }
    }

    /// <summary>Says once that there is no leader, if that is why a call takes so long. A node waits for one, and verbs try
    /// again.</summary>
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
                await _errors.WriteLineAsync($"jobnode: waiting for {NameOf(target)}, which has no leader. {status.Verdict}");
            }
        }
        catch (Exception error) when (error is HttpRequestException or CliException
            || (error is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            // The call itself will say what is wrong.
        }
    }

    /// <summary>Moves a node that failed to the end of the list, unless another call already did.</summary>
    private void FailOver(Uri failed)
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
            // Not a jobnode, so there is only the status to report.
        }

        return new CliException(
            status == HttpStatusCode.ServiceUnavailable ? ExitCode.NoLeader : ExitCode.Failed,
            json.Contains("HTTP/2 only endpoint", StringComparison.Ordinal)
                ? $"{NameOf(node)} is the port for the other nodes of the cluster. --node needs the API port "
                    + $"({HostPort.DefaultApiPort} by default)."
                : problem?.Type == "/problems/parameter-invalid"
                ? $"{NameOf(node)} runs an earlier version of jobnode, which cannot do this: update it. ({problem.Detail})"
                : problem?.Detail is null
                ? $"{NameOf(node)} answered {(int)status} and gave no reason. Is it running jobnode?"
                : $"{problem.Title}: {problem.Detail}");
    }
}
