using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Diagnostics.Metrics;
using System.Runtime.CompilerServices;
using JobNode.Runtime;

namespace JobNode.Api;

internal static class RequestMetrics
{
    public const string CounterName = "jobnode.http_requests";

    private static readonly FrozenSet<string> KnownMethods = FrozenSet.Create(
        StringComparer.OrdinalIgnoreCase,
        "CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "QUERY", "TRACE");

    private static readonly ConcurrentDictionary<(string Route, string Method, int Code), StrongBox<long>> Requests = new();

    private static readonly Histogram<double> Duration =
        ProcessMetrics.CreateLatencyHistogram("jobnode.http_request_duration", "Request latency");

    /// <summary>
    /// Request counts by problem type. Types used in alerts start at zero, so that Prometheus sees their first increase.
    /// </summary>
    public static ConcurrentDictionary<string, long> Rejected { get; } = new(
        new[] { "disk-low", "internal", "no-quorum", "outcome-unknown", "queue-full", "too-many-jobs" }
            .Select(problem => KeyValuePair.Create(problem, 0L)));

    public static long Total => Requests.Sum(requests => requests.Value.Value);

    /// <summary>A method may be any text, so all unknown ones share the label that OpenTelemetry's conventions give them.
    /// </summary>
    public static string LabelOf(string method) => KnownMethods.TryGetValue(method, out string? known) ? known : "_OTHER";

    public static string RouteOf(HttpContext http) => (http.GetEndpoint() as RouteEndpoint)?.RoutePattern.RawText ?? "other";

    public static void AddTo(Meter meter)
    {
        meter.CreateObservableCounter(
            CounterName,
            () => Requests.Select(requests => new Measurement<long>(
                requests.Value.Value,
                new("route", requests.Key.Route),
                new("method", requests.Key.Method),
                new("code", $"{requests.Key.Code}"))),
            description: "HTTP requests served");
        meter.CreateObservableCounter(
            "jobnode.requests_refused",
            () => Rejected.Select(
                reason => new Measurement<long>(reason.Value, new KeyValuePair<string, object?>("reason", reason.Key))),
            description: "HTTP requests rejected, by problem type");
    }

    /// <summary>Middleware that records request counts and latency.</summary>
    public static async Task CountAsync(HttpContext http, RequestDelegate next)
    {
        TimeProvider time = http.Time;
        long startedAt = time.GetTimestamp();
        await next(http);
        string route = RouteOf(http);
        StrongBox<long> count =
            Requests.GetOrAdd((route, LabelOf(http.Request.Method), http.Response.StatusCode), _ => new StrongBox<long>());
        Interlocked.Increment(ref count.Value);
        Duration.Record(time.GetElapsedTime(startedAt).TotalSeconds, new KeyValuePair<string, object?>("route", route));
    }
}
