using System.Text.Json.Nodes;

namespace JobNode.Harness;

/// <summary>A request that the growth benchmark measures. A test compiles this file too, and checks the routes.</summary>
/// <param name="Route">The method and the path, as in the OpenAPI description.</param>
/// <param name="Case">What distinguishes it from other requests to the route.</param>
/// <param name="Client">Who sends it. Everybody but the operator prefers their own jobs, as the CLI does.</param>
/// <param name="Query">The query string.</param>
internal sealed record GrowthRequest(string Route, string Case = "", string Client = GrowthRequest.Operator, string Query = "")
{
    public const string Operator = "operator";

    /// <summary>Owns three quarters of the jobs.</summary>
    public const string Large = "client-0";

    /// <summary>Owns about fifty jobs, whatever the size of the state.</summary>
    public const string Small = "client-500";

    /// <summary>The idempotency key under which many leases have ended.</summary>
    public const string LeaseKey = "worker-1";

    // These are replaced with an ID. The first two name another job each time.
    public const string PendingJob = "PENDING";
    public const string LeasedJob = "LEASED";
    public const string ProvenJob = "PROVEN";
    public const string Worker = "WORKER";

    /// <summary>Reads come first, so that they see the whole state.</summary>
    public static readonly GrowthRequest[] All =
    [
        new("GET /livez"),
        new("GET /readyz"),
        new("GET /readyz/voter"),
        new("GET /caller"),
        new("GET /status"),
        new("GET /events"),
        new("GET /metrics") { Times = 1 },
        new("GET /clients", "all"),
        new("GET /clients", "own", Small),
        new("GET /batches", "all"),
        new("GET /batches", "own", Small),
        new("GET /batches/{name}", "all owners") { Parameter = "course" },
        new("GET /batches/{name}", "own part", Small) { Parameter = "course" },
        new("GET /batches/{name}", "unknown") { Parameter = OrderName(-1), Status = 404 },
        new("GET /batches/{name}", "unknown, own", Small) { Parameter = OrderName(-1), Status = 404 },
        new("GET /jobs", "first page"),
        new("GET /jobs", "own", Small),
        new("GET /jobs", "own, last sent", Small, "order=last-sent"),
        new("GET /jobs", "own, last sent, large client", Large, "order=last-sent"),
        new("GET /jobs", "own, pulled", Small, "state=pulled"),
        new("GET /jobs", "running", Operator, "state=running"),
        new("GET /jobs", "paused", Operator, "state=paused"),
        new("GET /jobs", "search without a match", Operator, "search=nowhere"),
        new("GET /jobs/{id}", "", Large) { Parameter = PendingJob },
        new("GET /jobs/{id}/history", "", Large) { Parameter = LeasedJob },
        new("GET /jobs/{id}/proof", "", Large) { Parameter = ProvenJob },
        new("GET /results", "a page", Large, "batch=archive"),
        new("GET /results", "own part", Small, "batch=course"),
        new("GET /backup") { Times = 1 },
        new("PUT /enqueue", "", Small, "iterations=1e12&batch=course") { Body = "x" },
        new("POST /enqueue", "", Large, "iterations=1") { Body = "x" },
        new("POST /jobs", "1,000 jobs", Large, "iterations=1e12") { Body = JobLines(1_000) },
        new("POST /pullCompleted", "4,096 results", Operator, "top=4096") { Times = 3 },
        new("POST /pullCompleted", "1,000, newest first", Large, "top=1000&order=newest") { Times = 5 },
        new("POST /pullCompleted", "1,000 of a batch", Large, "top=1000&batch=stream") { Times = 5 },
        new("POST /pullCompleted", "one of a batch", Large, "top=1&batch=stream"),
        new("POST /pullCompleted", "own part of a batch", Large, "top=1&batch=course"),
        new("POST /pullCompleted", "empty", Large, "top=1&batch=backlog"),
        new("POST /pullCompleted", "a reused key", Large, "top=1&lease=1h") { Key = LeaseKey },
        new("POST /nack", "not held", Large, "delay=1s") { Body = $"[\"{LeasedJob}\"]", Key = "once:other" },
        new("POST /ack", "", Large) { Body = $"[\"{LeasedJob}\"]" },
        new("POST /senders", "", Small, "batch=course&source=more"),
        new("PUT /senders", "", Small, "batch=course&source=more"),
        new("DELETE /senders", "", Small, "batch=course&source=more") { Times = 1 },
        new("DELETE /jobs/{id}", "", Large) { Parameter = PendingJob },
        new("POST /jobs/pause", "own", Small, "batch=course") { Times = 1 },
        new("POST /jobs/resume", "own", Small, "batch=course") { Times = 1 },
        new("POST /jobs/priority", "own", Small, "state=pending&priority=1") { Times = 1 },
        new("POST /jobs/cancel", "unknown client", Operator, "client=clients-7"),
        new("POST /jobs/cancel", "dry run over all jobs", Operator, "state=pending&dryRun=true") { Times = 1 },
        new("POST /jobs/pause", "a quarter of all jobs", Operator, "batch=backlog") { Times = 1 },
        new("DELETE /batches/{name}", "a quarter of all jobs") { Parameter = "backlog", Times = 1 },
        new("POST /members/{id}/release") { Parameter = Worker },
        new("DELETE /members/{id}", "refused") { Parameter = Worker, Status = 409 },
        new("GET /config"),
        new("GET /config/{name}/preview", "", Operator, "value=0") { Parameter = "retention" },
        new("PUT /config/{name}", "", Operator, "value=10m") { Parameter = "drain-target" },
        new("DELETE /config/{name}") { Parameter = "drain-target", Times = 1 },
        new("POST /tokens/{name}", "", Operator, "scopes=pull") { Parameter = "visitor" },
        new("GET /tokens"),
        new("DELETE /tokens/{name}") { Parameter = "visitor", Times = 1 },
        new("POST /logout", "refused") { Status = 404 },
        new("GET /certificates"),
        new("GET /invitations"),
        new("POST /invitations", "refused", Operator, "kind=node") { Status = 409 },
        new("DELETE /invitations/{id}", "unknown") { Parameter = "0", Status = 404 },
        new("GET /ca.pem", "refused") { Status = 409 },
        new("POST /join", "refused") { Status = 409 },
        new("POST /login", "refused") { Status = 409 },
        new("POST /transfer", "refused") { Status = 409 },
        new("POST /drain") { Times = 1, StopsNode = true },
    ];

    /// <summary>The value of the path's parameter.</summary>
    public string Parameter { get; init; } = "";

    public string? Body { get; init; }

    public string? Key { get; init; }

    public int Status { get; init; } = 200;

    /// <summary>How often it is sent at most.</summary>
    public int Times { get; init; } = 15;

    public bool StopsNode { get; init; }

    public static string JobLines(int count) => string.Concat(Enumerable.Repeat("{\"text\":\"x\"}\n", count));

    /// <summary>A long name that differs from the others only near its end, which is the worst case for a suggestion.</summary>
    public static string OrderName(int order) => $"{new string('n', 130)}.order-{order}";

    /// <summary>Returns the routes of an OpenAPI description that no request uses.</summary>
    public static IEnumerable<string> FindMissingRoutes(string openApi) =>
        JsonNode.Parse(openApi)!["paths"]!.AsObject()
            .SelectMany(path => path.Value!.AsObject().Select(method => $"{method.Key.ToUpperInvariant()} {path.Key}"))
            .Except(All.Select(request => request.Route));
}
