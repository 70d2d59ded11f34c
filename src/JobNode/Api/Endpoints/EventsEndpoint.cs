using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>The answer to <c>GET /events</c>, the oldest first.</summary>
/// <param name="Events">The last events of the cluster, up to 500.</param>
/// <param name="Minutes">How busy the cluster was in each minute of the last day. Minutes without a leader are missing.</param>
internal sealed record PastDay(IReadOnlyList<EventView> Events, IReadOnlyList<MinuteView> Minutes);

/// <summary>Something that happened to the cluster, or that somebody did to it.</summary>
/// <param name="Time">ISO 8601, UTC, milliseconds.</param>
/// <param name="Kind">started, joined, replaced, moved, lost, returned, left, voter, leader, refusing, accepting or
/// request.</param>
/// <param name="Node">Id of the node that it is about; empty if it is about all of them.</param>
/// <param name="Text">The same in words.</param>
/// <param name="SeenBy">API address of the node that noticed it first.</param>
internal sealed record EventView(string Time, string Kind, string Node, string Text, string SeenBy);

/// <summary>How busy the cluster was in a minute.</summary>
/// <param name="Time">Its beginning: ISO 8601, UTC, milliseconds.</param>
/// <param name="Pending">Jobs that waited at its end.</param>
/// <param name="Running">Jobs that were being computed.</param>
/// <param name="Completed">Jobs whose results could be pulled.</param>
/// <param name="IterationsPerSecond">Throughput, on average.</param>
/// <param name="Nodes">Number of nodes that answered.</param>
internal sealed record MinuteView(
    string Time, long Pending, long Running, long Completed, double IterationsPerSecond, int Nodes);

/// <summary><c>GET /events</c>: what happened at three in the morning?</summary>
internal static class EventsEndpoint
{
    public static void MapEvents(this IEndpointRouteBuilder routes) => routes.MapGet("/events", ReadAsync)
        .WithName("ReadEvents")
        .WithSummary("Read what happened to the cluster, and how busy it was")
        .WithDescription("Any node answers, even without a leader. With last=12h, only what happened in the last twelve hours.")
        .Produces<PastDay>();

    private static async Task<IResult> ReadAsync(
        HttpContext http,
        string? last,
        EventHistory history,
        EventHistorySync sync,
        StatusView view,
        TimeProvider time,
        IHostApplicationLifetime lifetime)
    {
        if (LegacyEndpoints.WantsStatusStream(http.Request))
        {
            await LegacyEndpoints.StreamStatusAsync(http, view, lifetime);
            return Results.Empty;
        }

        string? hint = null;
        TimeSpan window = TimeSpan.Zero;
        if (last is not null && !InputParser.TryParseDuration(last, needsUnit: true, out window, out hint))
        {
            throw new ProblemException(Problems.ParameterInvalid(
                $"\"last\" is '{last}', but {(hint is null ? "" : hint + "; ")}it must be a time such as 30m, 12h or 7d."));
        }

        await sync.SyncAsync(isFull: true, http.RequestAborted);
        EventHistoryData pages = history.Read(
            last is null ? 0 : (long)Math.Max(0, time.GetUtcNow().ToUnixTimeMilliseconds() - window.TotalMilliseconds));
        return new JsonResponse(new PastDay(
            [.. pages.Events.Select(entry => new EventView(
                Query.ToIso(entry.TimeMs), entry.Kind, entry.Node, entry.Text, entry.SeenBy))],
            [.. pages.Minutes.Select(minute => new MinuteView(
                Query.ToIso(minute.Minute * 60_000),
                (long)minute.Pending,
                (long)minute.Running,
                (long)minute.Completed,
                Math.Round(minute.Rate),
                (int)minute.Nodes))]));
    }
}
