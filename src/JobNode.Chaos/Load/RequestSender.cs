using System.Net;
using System.Net.Sockets;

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

        if (Rejections.Any(problem => text.Contains($"/problems/{problem}\"", StringComparison.Ordinal)))
        {
            return Effect.None;
        }

        if (!text.Contains("/problems/outcome-unknown", StringComparison.Ordinal))
        {
            report.Fail(Anomaly.Other, $"{label} returned {(int)status}: {text}");
        }

        return Effect.Unknown;
    }
}
