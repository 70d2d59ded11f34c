// Needed for clients written against version 0.1.
using System.Text.Json;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Security;

namespace JobNode.Api.Legacy;

/// <summary>Endpoints that legacy clients still call. New clients should use those in docs/http.md.</summary>
internal static class LegacyEndpoints
{
    public const string EventStream = "text/event-stream";

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    public static void MapLegacy(this IEndpointRouteBuilder routes)
    {
        routes.MapGet("/problems", GetProblemDocs).Allow(Audience.Public).ExcludeFromDescription();
        routes.MapGet("/problems/{name}", GetProblemDocs).Allow(Audience.Public).ExcludeFromDescription();
    }

    /// <summary>Whether the client asks <c>GET /events</c> for the legacy stream, as an EventSource does.</summary>
    public static bool WantsStatusStream(HttpRequest request) => request.GetTypedHeaders().Accept
        .Any(type => type.MediaType.Equals(EventStream, StringComparison.OrdinalIgnoreCase) && type.Quality is not 0);

    /// <summary>Streams the status as server-sent events, one per change.</summary>
    public static async Task StreamStatusAsync(HttpContext http, StatusView view, IHostApplicationLifetime lifetime)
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

    /// <summary>Makes problem type URIs resolvable by serving the embedded docs/http.md from its "Errors" heading on.</summary>
    private static IResult GetProblemDocs(HttpContext http)
    {
        using Stream file = typeof(LegacyEndpoints).Assembly.GetManifestResourceStream("JobNode.Api.http.md")!;
        using var reader = new StreamReader(file);
        string text = reader.ReadToEnd();
        bool isDocumented = text.Contains($"`{http.Request.Path}`", StringComparison.Ordinal) || http.Request.Path == "/problems";
        if (!isDocumented)
        {
            return Problems.PathUnknown();
        }

        return Results.Text(text[text.IndexOf("## Errors", StringComparison.Ordinal)..]);
    }
}
