using System.Net;
using System.Net.Sockets;

namespace JobNode.Chaos.Load;

/// <summary>What is known of a call's effect.</summary>
internal enum Effect
{
    Done = 0,

    /// <summary>The call certainly had no effect.</summary>
    None = 1,

    /// <summary>The answer was lost, or says that the outcome is unknown.</summary>
    Unknown = 2,
}

/// <summary>Calls random nodes, and repeats calls as the documentation says.</summary>
/// <param name="http">Makes the calls. Its time-out must be infinite.</param>
/// <param name="nodes">The API addresses of the nodes.</param>
/// <param name="ledger">Has the clock.</param>
/// <param name="report">Gets answers that no client should ever get.</param>
/// <param name="random">Chooses the nodes and time limits.</param>
/// <param name="proxy">Stands between this client and the nodes; null if none does.</param>
internal sealed class Caller(
    HttpClient http, IReadOnlyList<Uri> nodes, Ledger ledger, Report report, Random random, LateProxy? proxy = null)
{
    /// <summary>Problems that guarantee that the call had no effect.</summary>
    private static readonly string[] Refusals =
    [
        "overloaded", "queue-full", "too-many-jobs", "disk-low", "disk-blocked", "not-ready", "no-quorum", "starting",
        "node-stopping", "job-unknown", "already-finished",
    ];

    /// <summary>A call that has no definite answer after this time, which is longer than any fault, is a failure.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    /// <summary>The node of each first attempt; null for any.</summary>
    public Uri? FirstNode { get; init; }

    public async Task UntilKnownAsync(string what, Func<Uri, TimeSpan, Task<bool>> attempt)
    {
        double begin = ledger.Now;
        Uri node = FirstNode ?? AnyNode();
        for (int delayMs = 20; !await attempt(node, AnyLimit()); delayMs = Math.Min(2 * delayMs, 1_000))
        {
            if (ledger.Now - begin > Patience.TotalSeconds)
            {
                report.Find(Finding.Other, $"{what} had no definite answer in {Patience.TotalMinutes} minutes");
                return;
            }

            await Task.Delay(random.Next(delayMs));
            node = AnyNode();
        }
    }

    public Uri AnyNode() => nodes[random.Next(nodes.Count)];

    /// <summary>Some calls are aborted before an answer is possible, as if the connection had broken.</summary>
    public TimeSpan AnyLimit() =>
        TimeSpan.FromMilliseconds(random.Next(30) == 0 ? random.Next(30) : random.Next(1_000, 12_000));

    /// <summary>Makes one attempt. If the proxy delivers it late, <c>onLate</c> gets the answer that the client does not
    /// see.</summary>
    public async Task<(Effect Effect, string Text, Call Call)> CallAsync(
        string what,
        HttpMethod method,
        string path,
        Uri node,
        TimeSpan limit,
        string? key,
        HttpContent? body = null,
        Action<Effect, string, Call>? onLate = null)
    {
        double begin = ledger.Now;
        if (method == HttpMethod.Get || proxy?.TryHold(DeliverAsync) != true)
        {
            return await SendAsync(what, method, path, node, limit, key, body);
        }

        return (Effect.Unknown, "", new Call($"{what} at the proxy", begin, ledger.Now));

        async Task DeliverAsync()
        {
            (Effect effect, string text, Call call) = await SendAsync(
                $"late-{what}", method, path, node, LateProxy.Timeout, key, body);
            onLate?.Invoke(effect, text, call);
        }
    }

    private async Task<(Effect Effect, string Text, Call Call)> SendAsync(
        string what, HttpMethod method, string path, Uri node, TimeSpan limit, string? key, HttpContent? body)
    {
        // Without content, .NET silently sends a call again if its connection breaks. If nobody listens then, the error says that
        // it was never sent, although the first one may have taken effect.
        using var request = new HttpRequestMessage(method, new Uri(node, path))
        {
            Content = body ?? (method == HttpMethod.Get ? null : new ByteArrayContent([])),
        };
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key);
        }

        double begin = ledger.Now;
        using var patience = new CancellationTokenSource(limit);
        (Effect effect, string text) answer;
        try
        {
            using HttpResponseMessage response = await http.SendAsync(request, patience.Token);
            string text = await response.Content.ReadAsStringAsync(patience.Token);
            answer = (Judge(response.StatusCode, text, $"{what} at {node.Authority}"), text);
        }
        catch (Exception error) when (
            error is HttpRequestException or OperationCanceledException or IOException or SocketException)
        {
            bool isUnsent = error is HttpRequestException { HttpRequestError: HttpRequestError.ConnectionError };
            answer = (isUnsent ? Effect.None : Effect.Unknown, "");
        }

        report.Count($"{what.Split(' ')[0]} {answer.effect switch
        {
            Effect.Done => "done",
            Effect.None => "refused",
            _ => "unknown",
        }}");
        return (answer.effect, answer.text, new Call($"{what} at {node.Authority}", begin, ledger.Now));
    }

    private Effect Judge(HttpStatusCode status, string text, string what)
    {
        if (status == HttpStatusCode.OK)
        {
            return Effect.Done;
        }

        if (Refusals.Any(problem => text.Contains($"/problems/{problem}\"", StringComparison.Ordinal)))
        {
            return Effect.None;
        }

        if (!text.Contains("/problems/outcome-unknown", StringComparison.Ordinal))
        {
            report.Find(Finding.Other, $"{what} was answered {(int)status}: {text}");
        }

        return Effect.Unknown;
    }
}
