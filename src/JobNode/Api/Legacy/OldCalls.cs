// Needed for programs that were written for version 0.1.
using System.Text.Json;
using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Cli;

namespace JobNode.Api.Legacy;

/// <summary>Calls that programs for earlier versions still make. New ones should use those in docs/http.md.</summary>
internal static partial class OldCalls
{
    public const string EventStream = "text/event-stream";

    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);
    private static int _promotions;

    public static void MapOldCalls(this IEndpointRouteBuilder routes)
    {
        routes.MapGet("/members", ListMembersAsync).ExcludeFromDescription();
        routes.MapPost("/members/{id}/promote", Promote).RequireScope("admin").ExcludeFromDescription();
        routes.MapGet("/problems", ExplainProblems).AllowAnonymous().ExcludeFromDescription();
        routes.MapGet("/problems/{name}", ExplainProblems).AllowAnonymous().ExcludeFromDescription();
    }

    private static async Task<JsonAnswer> ListMembersAsync(HttpContext http, StatusView view)
    {
        IReadOnlyList<MemberStatus> nodes = (await view.DescribeAllAsync(http.RequestAborted)).Nodes;
        return new JsonAnswer(new MemberList(nodes.FirstOrDefault(node => node.Role == "leader")?.Address, nodes));
    }

    private static JsonAnswer Promote(string id, ILogger<StatusView> logger)
    {
        if (Interlocked.Exchange(ref _promotions, 1) == 0)
        {
            LogPromotion(logger);
        }

        return new JsonAnswer(
            new Done($"Nothing to do for {id}: the cluster chooses its voters itself, and GET /status lists them."));
    }

    /// <summary>Whether a program wants what <c>GET /events</c> used to answer. Many named no type.</summary>
    public static bool WantsStatusStream(HttpRequest request) => request.Headers.Accept is { Count: 0 } or [""]
        || request.Headers.Accept.ToString().Contains(EventStream, StringComparison.OrdinalIgnoreCase);

    /// <summary>Server-sent events with the status, whenever it has changed.</summary>
    public static async Task FollowStatusAsync(HttpContext http, StatusView view, IHostApplicationLifetime node)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(http.RequestAborted, node.ApplicationStopping);
        http.Response.ContentType = EventStream;
        for (string last = ""; !end.IsCancellationRequested;)
        {
            string status = JsonSerializer.Serialize(await view.DescribeAllAsync(end.Token), ApiJson.Default.ClusterStatus);
            if (status != last)
            {
                last = status;
                await http.Response.WriteAsync($"event: status\ndata: {status}\n\n", end.Token);
                await http.Response.Body.FlushAsync(end.Token);
            }

            await Task.Delay(Pause, http.Time, end.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>The type of a problem is a path, and people follow it.</summary>
    private static IResult ExplainProblems(HttpContext http)
    {
        using Stream file = typeof(OldCalls).Assembly.GetManifestResourceStream("JobNode.Api.http.md")!;
        using var reader = new StreamReader(file);
        string text = reader.ReadToEnd();
        return text.Contains($"`{http.Request.Path}`", StringComparison.Ordinal) || http.Request.Path == "/problems"
            ? Results.Text(text[text.IndexOf("## Errors", StringComparison.Ordinal)..])
            : Problems.PathUnknown();
    }

    [LoggerMessage(1, LogLevel.Warning, "A program still calls POST /members/ID/promote, which does nothing any more: remove the "
        + "call. GET /status lists the voters.", EventName = "LogPromotion")]
    private static partial void LogPromotion(ILogger logger);
}
