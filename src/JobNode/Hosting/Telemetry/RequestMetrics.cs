using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Runtime.CompilerServices;
using JobNode.Api;
using JobNode.Membership;
using JobNode.Storage;

namespace JobNode.Hosting.Telemetry;

internal static class RequestMetrics
{
    private static readonly ConcurrentDictionary<(string Route, string Method, int Code), StrongBox<long>> Requests = new();

    public static void AddTo(Meter meter)
    {
        meter.CreateObservableCounter(
            "jobnode.http_requests",
            () => Requests.Select(requests => new Measurement<long>(
                requests.Value.Value,
                NodeMetrics.Tag("route", requests.Key.Route),
                NodeMetrics.Tag("method", requests.Key.Method),
                NodeMetrics.Tag("code", $"{requests.Key.Code}"))),
            description: "Calls answered");
        meter.CreateObservableCounter(
            "jobnode.requests_refused",
            () => LogMetrics.Refused.Select(
                reason => new Measurement<long>(reason.Value, NodeMetrics.Tag("reason", reason.Key))),
            description: "Calls answered with a problem");
    }

    /// <summary>Middleware of the API port. It also explains errors for which the framework sends only a status.</summary>
    public static async Task CountAsync(HttpContext http, RequestDelegate next)
    {
        TimeProvider time = http.Time;
        long startedAt = time.GetTimestamp();
        await next(http);
        if (http.Response is { HasStarted: false, StatusCode: >= 400, ContentLength: null, ContentType: null })
        {
            await Problems.WriteForStatusAsync(http);
        }

        string route = (http.GetEndpoint() as RouteEndpoint)?.RoutePattern.RawText ?? "other";
        Interlocked.Increment(
            ref Requests.GetOrAdd((route, http.Request.Method, http.Response.StatusCode), _ => new StrongBox<long>()).Value);
        LogMetrics.Calls.Record(time.GetElapsedTime(startedAt).TotalSeconds, NodeMetrics.Tag("route", route));
    }
}
