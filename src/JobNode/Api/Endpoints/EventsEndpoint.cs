using System.Text.Json.Serialization;
using JobNode.Api.Limiting;
using JobNode.Api.Status;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>The response to <c>GET /events</c>, oldest first.</summary>
/// <param name="Events">The most recent cluster events, up to 500.</param>
/// <param name="Minutes">Per-minute load over the last day. Minutes without a leader are omitted.</param>
internal sealed record EventHistoryView(IReadOnlyList<EventView> Events, IReadOnlyList<MinuteView> Minutes);

/// <summary>A cluster event or an operator action.</summary>
/// <param name="Time">ISO 8601, UTC, milliseconds.</param>
/// <param name="Kind">started, joined, replaced, moved, lost, returned, left, voter, leader, refusing, accepting, request,
/// halted, setaside, overruled or evicted; for a change of the verdict, well, concern or down.</param>
/// <param name="Node">ID of the affected node; empty for cluster-wide events.</param>
/// <param name="Text">Human-readable description.</param>
/// <param name="SeenBy">API address of the node that observed it first.</param>
/// <param name="SeenByName">That node's cluster address, if its API address is on loopback.</param>
internal sealed record EventView(
    string Time,
    string Kind,
    string Node,
    string Text,
    string SeenBy,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? SeenByName = null);

/// <summary>Cluster load during one minute.</summary>
/// <param name="Time">Start of the minute: ISO 8601, UTC, milliseconds.</param>
/// <param name="Pending">Jobs waiting at the end of the minute.</param>
/// <param name="Running">Jobs running at the end of the minute.</param>
/// <param name="Completed">Unpulled results at the end of the minute.</param>
/// <param name="IterationsPerSecond">Average throughput.</param>
/// <param name="Nodes">Number of reachable nodes.</param>
internal sealed record MinuteView(
    string Time, long Pending, long Running, long Completed, double IterationsPerSecond, int Nodes);

/// <summary><c>GET /events</c>: recent cluster events and load, for investigating incidents after the fact.</summary>
internal static class EventsEndpoint
{
    private const int BytesPerEntry = 256;

    public static void MapEvents(this IEndpointRouteBuilder routes) => routes.MapGet("/events", ReadAsync)
        .Allow(Audience.Client)
        .WithName("ReadEvents")
        .WithSummary("Get recent cluster events and load history")
        .WithDescription("Works on any node, even without a leader. Use last=12h to get only the last twelve hours. A request "
            + "whose Accept header names text/event-stream gets the status as server-sent events instead.")
        .Produces<EventHistoryView>();

    private static async Task<IResult> ReadAsync(
        HttpContext http,
        string? last,
        EventHistory history,
        EventHistorySync sync,
        StatusView view,
        TimeProvider time,
        IHostApplicationLifetime lifetime)
    {
        if (StatusStream.IsRequested(http.Request))
        {
            await StatusStream.WriteAsync(http, view, lifetime);
            return Results.Empty;
        }

        TimeSpan? window = last is null ? null : ParseWindow(last);
        await RequestMemory.Of(http).ReserveAsync(history.Count * BytesPerEntry);
        await sync.SyncAsync(isFull: true, http.RequestAborted);
        long sinceMs = 0;
        if (window is not null)
        {
            sinceMs = (long)Math.Max(0, time.GetUtcNow().ToUnixTimeMilliseconds() - window.Value.TotalMilliseconds);
        }

        EventHistoryData data = history.Read(sinceMs);
        IEnumerable<HistoryEvent> events = data.Events.Where(entry => EventHistory.IsVisibleTo(Caller.Of(http), entry));
        return new JsonResponse(new EventHistoryView([.. events.Select(ToView)], [.. data.Minutes.Select(ToView)]));
    }

    private static TimeSpan ParseWindow(string last)
    {
        if (InputParser.TryParseDuration(last, needsUnit: true, out TimeSpan window, out string? hint))
        {
            return window;
        }

        string mistake = hint is null ? "" : $"{hint}; ";
        throw new ProblemException(
            Problems.ParameterInvalid($"\"last\" is '{last}', but {mistake}it must be a duration such as 30m, 12h or 7d."));
    }

    private static EventView ToView(HistoryEvent entry) => new(
        IsoTime.Format(entry.TimeMs),
        entry.Kind,
        entry.Node,
        entry.Text,
        entry.SeenBy,
        entry.SeenByName.Length > 0 ? entry.SeenByName : null);

    private static MinuteView ToView(HistoryMinute minute) => new(
        IsoTime.Format(minute.Minute * 60_000),
        (long)minute.Pending,
        (long)minute.Running,
        (long)minute.Completed,
        Math.Round(minute.Rate),
        (int)minute.Nodes);
}
