using JobNode.Api;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Limits the series that refused requests get in ASP.NET Core's latency histogram. It has one for each route, method, status,
/// HTTP version and scheme, so a stranger could use them all up, and hide the server errors that alerts look for. Refusals beyond
/// the limit are still counted by <see cref="RequestMetrics"/>.
/// </summary>
internal sealed class RefusalSeries
{
    public const string HistogramName = "http.server.request.duration";
    public const int Max = 100;

    /// <summary>It is its own lock.</summary>
    private readonly HashSet<(string Route, string Method, int Code, string Protocol, bool IsHttps)> _series = [];

    /// <summary>Middleware for both ports, before any that may refuse a request.</summary>
    public async Task LimitAsync(HttpContext http, RequestDelegate next)
    {
        // Later middleware turns HEAD into GET, so the method is read first.
        string method = http.Request.Method;
        await next(http);

        // Operators must see when real clients reach a quota, so 429 always gets its series.
        int code = http.Response.StatusCode;
        if (code is < 300 or >= 500 or StatusCodes.Status429TooManyRequests)
        {
            return;
        }

        var series =
            (RequestMetrics.RouteOf(http), RequestMetrics.LabelOf(method), code, http.Request.Protocol, http.Request.IsHttps);
        lock (_series)
        {
            if (_series.Count < Max)
            {
                _series.Add(series);
            }
            else if (!_series.Contains(series))
            {
                http.Features.Get<IHttpMetricsTagsFeature>()?.MetricsDisabled = true;
            }
        }
    }
}
