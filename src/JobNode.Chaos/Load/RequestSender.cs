using System.Net;
using System.Net.Sockets;
using System.Text.Json;

namespace JobNode.Chaos.Load;

/// <summary>What is known about a request's effect.</summary>
internal enum Effect
{
    Applied = 0,

    /// <summary>The request certainly had no effect.</summary>
    None = 1,

    /// <summary>The response was lost, or reports an unknown outcome.</summary>
    Unknown = 2,
}

/// <summary>Sends requests to random nodes and retries them as documented.</summary>
/// <param name="http">Sends the requests. Its timeout must be infinite.</param>
/// <param name="nodes">The API addresses of the nodes.</param>
/// <param name="history">Provides the clock.</param>
/// <param name="report">Receives responses that no client should ever see.</param>
/// <param name="random">Chooses nodes and timeouts.</param>
/// <param name="proxy">The proxy between this client and the nodes, or null.</param>
internal sealed class RequestSender(
    HttpClient http, IReadOnlyList<Uri> nodes, History history, Report report, Random random, DelayingProxy? proxy = null)
{
    /// <summary>Problem types that guarantee that the request had no effect.</summary>
    private static readonly string[] Rejections =
    [
        "overloaded", "queue-full", "too-many-jobs", "disk-low", "disk-blocked", "not-ready", "no-quorum", "starting",
        "node-stopping", "job-unknown", "already-finished",
    ];

    /// <summary>Longer than any fault. A request with no definite outcome by then is an anomaly.</summary>
    private static readonly TimeSpan RetryTimeout = TimeSpan.FromMinutes(2);

    /// <summary>The node for each first attempt; null for a random one.</summary>
    public Uri? FirstNode { get; init; }

    /// <summary>
    /// Whether a 501 is retried instead of reported. A feature that the state does not use yet is refused while a voter's version
    /// is unknown.
    /// </summary>
    public bool MayBeOutdated { get; init; }

    /// <summary>How many of its attempts may or may not have taken effect.</summary>
    public int UnknownOutcomes { get; private set; }

    /// <summary>Returns a client without a timeout that connects from this address, or from any if null.</summary>
    public static HttpClient CreateHttp(string? address = null)
    {
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            ConnectTimeout = TimeSpan.FromSeconds(1),
            PooledConnectionIdleTimeout = TimeSpan.FromSeconds(10),
            ConnectCallback = address is null ? null : ConnectAsync,
        };
        return new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };

        async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken token)
        {
            var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            try
            {
                socket.Bind(new IPEndPoint(IPAddress.Parse(address), 0));
                await socket.ConnectAsync(context.DnsEndPoint, token);
                return new NetworkStream(socket, ownsSocket: true);
            }
            catch
            {
                socket.Dispose();
                throw;
            }
        }
    }

    /// <summary>Repeats a request that needs no idempotency key until it succeeds.</summary>
    /// <returns>The response, or null if there was none in time, which is reported.</returns>
    public async Task<string?> CallAsync(string label, HttpMethod method, string path)
    {
        string? response = null;
        await RetryAsync(label, async (node, timeout) =>
        {
            (Effect effect, string text, _) = await RequestAsync(label, method, path, node, timeout, key: null);
            response = effect == Effect.Applied ? text : null;
            return response is not null;
        });
        return response;
    }

    /// <summary>Repeats a bulk submission until every line gets an ID. The jobs must be idempotent.</summary>
    /// <returns>The IDs, or none if that took too long, which is reported.</returns>
    public async Task<string[]> EnqueueAllAsync(string label, string path, string lines)
    {
        string[] ids = [];
        await RetryAsync(label, async (node, timeout) =>
        {
            (Effect effect, string text, _) = await RequestAsync(
                label, HttpMethod.Post, path, node, timeout, key: null, new StringContent(lines, null, "application/x-ndjson"));
            string[] accepted = [.. text.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Where(_ => effect == Effect.Applied)
                .Select(line => JsonElement.Parse(line).TryGetProperty("id", out JsonElement id) ? id.GetString() : null)
                .OfType<string>()];
            ids = accepted.Length == lines.AsSpan().Count('\n') ? accepted : [];
            return ids.Length > 0;
        });
        return ids;
    }

    public async Task RetryAsync(string label, Func<Uri, TimeSpan, Task<bool>> attempt)
    {
        double begin = history.Now;
        Uri node = FirstNode ?? RandomNode();
        for (int backoffMs = 20; !await attempt(node, RandomTimeout()); backoffMs = Math.Min(2 * backoffMs, 1_000))
        {
            if (history.Now - begin > RetryTimeout.TotalSeconds)
            {
                report.Fail(Anomaly.Other, $"{label} had no definite outcome within {RetryTimeout.TotalMinutes} minutes");
                return;
            }

            await Task.Delay(random.Next(backoffMs));
            node = RandomNode();
        }
    }

    public Uri RandomNode() => nodes[random.Next(nodes.Count)];

    /// <summary>Some timeouts are too short for a response, which simulates a broken connection.</summary>
    public TimeSpan RandomTimeout() =>
        TimeSpan.FromMilliseconds(random.Next(30) == 0 ? random.Next(30) : random.Next(1_000, 12_000));

    /// <summary>
    /// Makes one attempt. If the proxy delays it, <c>onLate</c> receives the response that the client never sees.
    /// </summary>
    public async Task<(Effect Effect, string Text, Attempt Attempt)> RequestAsync(
        string label,
        HttpMethod method,
        string path,
        Uri node,
        TimeSpan timeout,
        string? key,
        HttpContent? body = null,
        Action<Effect, string, Attempt>? onLate = null)
    {
        double begin = history.Now;
        if (method == HttpMethod.Get || proxy?.TryDelay(DeliverAsync) != true)
        {
            return await SendAsync(label, method, path, node, timeout, key, body);
        }

        return (Effect.Unknown, "", new Attempt($"{label} at the proxy", begin, history.Now));

        async Task DeliverAsync()
        {
            (Effect effect, string text, Attempt attempt) = await SendAsync(
                $"late-{label}", method, path, node, DelayingProxy.RequestTimeout, key, body);
            onLate?.Invoke(effect, text, attempt);
        }
    }

    private async Task<(Effect Effect, string Text, Attempt Attempt)> SendAsync(
        string label, HttpMethod method, string path, Uri node, TimeSpan timeout, string? key, HttpContent? body)
    {
        // .NET silently retries a request without content when its connection breaks. If the retry cannot connect, the error
        // claims that the request was never sent, although the first attempt may have taken effect.
        using var request = new HttpRequestMessage(method, new Uri(node, path))
        {
            Content = body ?? (method == HttpMethod.Get ? null : new ByteArrayContent([])),
        };
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key);
        }

        double begin = history.Now;
        using var deadline = new CancellationTokenSource(timeout);
        (Effect effect, string text) result;
        try
        {
            using HttpResponseMessage response = await http.SendAsync(request, deadline.Token);
            string text = await response.Content.ReadAsStringAsync(deadline.Token);
            result = (Classify(response.StatusCode, text, $"{label} at {node.Authority}"), text);
        }
        catch (Exception error) when (
            error is HttpRequestException or OperationCanceledException or IOException or SocketException)
        {
            bool isUnsent = error is HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError };
            result = (isUnsent ? Effect.None : Effect.Unknown, "");
        }

        UnknownOutcomes += result.effect == Effect.Unknown ? 1 : 0;
        report.Count($"{label.Split(' ')[0]} {result.effect switch
        {
            Effect.Applied => "done",
            Effect.None => "rejected",
            _ => "unknown",
        }}");
        return (result.effect, result.text, new Attempt($"{label} at {node.Authority}", begin, history.Now));
    }

    private Effect Classify(HttpStatusCode status, string text, string label)
    {
        if (status == HttpStatusCode.OK)
        {
            return Effect.Applied;
        }

        // A worker that has not been upgraded lacks the route, and a node that has just started may not know the voters yet.
        bool lacksNacks = label.Split(' ')[0] is "nack" or "late-nack"
            && status is HttpStatusCode.NotFound or HttpStatusCode.NotImplemented;
        if (lacksNacks
            || Rejections.Any(problem => text.Contains($"/problems/{problem}\"", StringComparison.Ordinal))
            || (MayBeOutdated && status == HttpStatusCode.NotImplemented))
        {
            return Effect.None;
        }

        // A leader of 0.8.2 restarts if a follower's stream closes at the wrong moment, and blames that on the request's body.
        if (!text.Contains("/problems/outcome-unknown", StringComparison.Ordinal)
            && !text.Contains("nothing was enqueued (Stream does not support", StringComparison.Ordinal))
        {
            report.Fail(Anomaly.Other, $"{label} returned {(int)status}: {text}");
        }

        return Effect.Unknown;
    }
}
