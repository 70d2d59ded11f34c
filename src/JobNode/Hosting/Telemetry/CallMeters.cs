using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Runtime.CompilerServices;
using JobNode.Api;
using JobNode.Membership;
using JobNode.Storage;

namespace JobNode.Hosting.Telemetry;

internal static class CallMeters
{
    private static readonly ConcurrentDictionary<(string Route, string Method, int Code), StrongBox<long>> Calls = new();

    /// <summary>How many calls this process has answered.</summary>
    public static long Answered => Calls.Sum(calls => calls.Value.Value);

    public static void AddTo(Meter meter)
    {
        meter.CreateObservableCounter(
            "jobnode.http_requests",
            () => Calls.Select(calls => new Measurement<long>(
                calls.Value.Value,
                NodeMeters.Tag("route", calls.Key.Route),
                NodeMeters.Tag("method", calls.Key.Method),
                NodeMeters.Tag("code", $"{calls.Key.Code}"))),
            description: "Calls answered");
        meter.CreateObservableCounter(
            "jobnode.requests_refused",
            () => LogMeters.Refused.Select(
                reason => new Measurement<long>(reason.Value, NodeMeters.Tag("reason", reason.Key))),
            description: "Calls answered with a problem");
    }

    /// <summary>Middleware of the API port. It also explains errors for which the framework sends only a status.</summary>
    public static async Task CountAsync(HttpContext http, RequestDelegate next)
    {
        TimeProvider time = http.Time;
        long began = time.GetTimestamp();
        await next(http);
        if (http.Response is { HasStarted: false, StatusCode: >= 400, ContentLength: null, ContentType: null })
        {
            await Problems.AnswerStatusAsync(http);
        }

        string route = (http.GetEndpoint() as RouteEndpoint)?.RoutePattern.RawText ?? "other";
        Interlocked.Increment(
            ref Calls.GetOrAdd((route, http.Request.Method, http.Response.StatusCode), _ => new StrongBox<long>()).Value);
        LogMeters.Calls.Record(time.GetElapsedTime(began).TotalSeconds, NodeMeters.Tag("route", route));
    }
}
