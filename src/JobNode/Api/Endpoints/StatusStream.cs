using System.Text.Json;
using JobNode.Api.Status;

namespace JobNode.Api.Endpoints;

/// <summary>The status as server-sent events, one per change.</summary>
internal static class StatusStream
{
    public const string EventStream = "text/event-stream";

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Whether the client asks <c>GET /events</c> for the stream, as an EventSource does.</summary>
    public static bool IsRequested(HttpRequest request) => request.GetTypedHeaders().Accept
        .Any(type => type.MediaType.Equals(EventStream, StringComparison.OrdinalIgnoreCase) && type.Quality is not 0);

    public static async Task WriteAsync(HttpContext http, StatusView view, IHostApplicationLifetime lifetime)
    {
        using var cts = CancellationTokenSource.CreateLinkedTokenSource(http.RequestAborted, lifetime.ApplicationStopping);
        http.Response.ContentType = EventStream;
        string last = "";
        while (!cts.IsCancellationRequested)
        {
            ClusterStatus current = await view.DescribeToAsync(Caller.Of(http), cts.Token);
            string status = JsonSerializer.Serialize(current, ApiJson.Default.ClusterStatus);
            http.RequestServices.GetRequiredService<ApiTokens>().Recheck(http);
            if (status != last)
            {
                last = status;
                await http.Response.WriteAsync($"event: status\ndata: {status}\n\n", cts.Token);
                await http.Response.Body.FlushAsync(cts.Token);
            }

            await Task.Delay(PollInterval, http.Time, cts.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
