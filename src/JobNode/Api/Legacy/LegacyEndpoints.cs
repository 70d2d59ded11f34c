// Needed for clients written against version 0.1.
using System.Text.Json;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Security;

namespace JobNode.Api.Legacy;

/// <summary>Endpoints that legacy clients still call. New clients should use those in docs/http.md.</summary>
internal static partial class LegacyEndpoints
{
    public const string EventStream = "text/event-stream";

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);
    private static int _hasWarned;

    public static void MapLegacy(this IEndpointRouteBuilder routes)
    {
        routes.MapGet("/members", ListMembersAsync).Allow(Audience.Client).ExcludeFromDescription();
        routes.MapPost("/members/{id}/promote", Promote).RequireScope("admin").ExcludeFromDescription();
        routes.MapGet("/problems", GetProblemDocs).Allow(Audience.Public).ExcludeFromDescription();
        routes.MapGet("/problems/{name}", GetProblemDocs).Allow(Audience.Public).ExcludeFromDescription();
    }

    private static async Task<JsonResponse> ListMembersAsync(HttpContext http, StatusView view)
    {
        IReadOnlyList<MemberStatus> nodes = (await view.DescribeAllAsync(http.RequestAborted)).Nodes;
        return new JsonResponse(new MemberList(nodes.FirstOrDefault(node => node.IsLeader)?.Address, nodes));
    }

    private static JsonResponse Promote(string id, ILogger<StatusView> logger)
    {
        if (Interlocked.Exchange(ref _hasWarned, 1) == 0)
        {
            LogPromotion(logger);
        }

        return new JsonResponse(
            new Done($"Nothing to do for {id}: the cluster chooses its voters itself, and GET /status lists them."));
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

    [LoggerMessage(1, LogLevel.Warning, "A client still calls POST /members/ID/promote, which no longer has any effect: remove "
        + "the call. GET /status lists the voters.", EventName = "LogPromotion")]
    private static partial void LogPromotion(ILogger logger);
}
