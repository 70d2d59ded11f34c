using System.Collections.Concurrent;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Client.Api;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>Serves the dashboard against a fake API whose nodes and jobs change only when a test changes them.</summary>
internal sealed class FakeCluster : IAsyncDisposable
{
    /// <summary>The page is that of a release, whose messages name the manual by its URL.</summary>
    public const string ManualUrl = "https://example.org/team/jobnode/blob/v1.0.0";

    private WebApplication _app = null!;

    public string Url => _app.Urls.Single();

    /// <summary>The Authorization header that <c>/status</c> and <c>/events</c> require; null if no token is needed.</summary>
    public string? Authorization { get; set; }

    /// <summary>The caller's name and permissions.</summary>
    public (string Name, string[] May) Caller { get; set; } = ("anna", ["enqueue", "cancel", "pull", "admin"]);

    /// <summary>The history returned for every job.</summary>
    public List<JobHistoryEntry> History { get; } = [];

    /// <summary>Awaited before responding to <c>/status</c>.</summary>
    public Func<Task> BeforeStatus { get; set; } = () => Task.CompletedTask;

    /// <summary>Awaited before handling any request.</summary>
    public Func<HttpRequest, Task> BeforeRequest { get; set; } = _ => Task.CompletedTask;

    /// <summary>Awaited before reading an enqueue's body.</summary>
    public Func<Task> BeforeEnqueue { get; set; } = () => Task.CompletedTask;

    /// <summary>The bulk changes received, excluding dry runs.</summary>
    public List<string> BulkChanges { get; } = [];

    /// <summary>The requests that change a node, as method, path and query.</summary>
    public List<string> NodeChanges { get; } = [];

    /// <summary>The ID that dry runs return. Any other has expired.</summary>
    public string DryRunId { get; set; } = "first";

    /// <summary>Awaited before rejecting a token.</summary>
    public Func<Task> BeforeTokenRejection { get; set; } = () => Task.CompletedTask;

    public List<JobView> Jobs { get; } = [];

    public BatchView Batch { get; set; } = new("night/1", 360, 130, 10, 0, 0.28, 0, "anna", 50, "running", ["anna"]);

    public bool HasBatch { get; set; } = true;

    /// <summary>Listed before <see cref="Batch"/>.</summary>
    public List<BatchView> OtherBatches { get; } = [];

    /// <summary>The verdict of <c>GET /results</c>.</summary>
    public bool? IsComplete { get; set; }

    public string? Suspect { get; set; }

    public EventHistoryView EventsResponse { get; set; } = new([], []);

    /// <summary>Bodies of the jobs that were uploaded.</summary>
    public List<string> Bodies { get; } = [];

    /// <summary>Digests of the jobs that were hashed in the browser.</summary>
    public List<string> Digests { get; } = [];

    /// <summary>The requests to <c>/senders</c>, as method and query. A run is called "r" once it has begun.</summary>
    public ConcurrentQueue<string> SenderRequests { get; } = [];

    /// <summary>Ends the response to <c>POST /jobs</c> with the problem that it returns for a job's name, if any.</summary>
    public Func<string, ProblemView?> Refuse { get; set; } = _ => null;

    /// <summary>Number of enqueue requests received.</summary>
    public int Enqueues { get; private set; }

    public ClusterStatus Status { get; set; } = new(
        new NodeStatus("a1", "10.0.0.1:5001", "10.0.0.1:5000", "voter", "ready", "0.36.0", "avx2", []),
        "10.0.0.3:5000", 7, 4711, 4711, "00", new QueueStatus(1, 5, 6, 20, 1),
        [
            Node("10.0.0.1", "voter", 12, 12.4e6), Node("10.0.0.2", "voter", 16, 11.7e6),
            Node("10.0.0.3", "leader", 16, 11.8e6),
        ],
        41.2e6, 35.9e6, 6.4e9, 178, 1);

    public static async Task<FakeCluster> StartAsync(int port = 0)
    {
        var cluster = new FakeCluster();
        cluster._app = await LocalServer.StartAsync(cluster.Map, port);
        return cluster;
    }

    public void AddJob(string state, ulong iterations, double progress, double? eta, string? result = null) =>
        Jobs.Add(new(
            Guid.NewGuid().ToString(), state, iterations, (ulong)(progress * iterations), progress, eta, 0,
            "2026-12-06T10:00:00.000Z", result is null ? null : "2026-12-06T10:01:00.000Z", result));

    /// <summary>Adds jobs with the names "job 1", "job 2" and so on.</summary>
    public void AddJobs(string state, int count)
    {
        for (int number = 1; number <= count; number++)
        {
            AddJob(state, 1000, 0, null);
            Jobs[^1] = Jobs[^1] with { Name = $"job {number}" };
        }
    }

    /// <summary>Makes the second node unreachable or, to lose quorum, the second and third.</summary>
    public void Lose(bool quorum)
    {
        Status = Status with
        {
            Leader = quorum ? null : Status.Leader,
            Node = Status.Node with { State = quorum ? "noQuorum" : "ready" },
            Nodes = [Status.Nodes[0], Status.Nodes[1] with { Alive = false }, Status.Nodes[2] with { Alive = !quorum }],
        };
    }

    public void Change(string id, string state, string? result)
    {
        int index = Jobs.FindIndex(job => job.Id == id);
        Jobs[index] = Jobs[index] with
        {
            State = state,
            Progress = result is null ? 0.5 : 1,
            Result = result,
            CompletedAt = "2026-12-06T10:01:00.000Z",
        };
    }

    public async ValueTask DisposeAsync() => await _app.DisposeAsync();

    public static MemberStatus Node(string host, string role, int busy, double rate) => new(
        host, $"{host}:5001", $"{host}:5000", role, true, false, false, "", "0.36.0", "avx2", 4, 16, busy, busy + 2,
        13.7e6, rate, 0, null, null, []);

    private void Map(WebApplication app)
    {
        app.Use(async (http, next) =>
        {
            await BeforeRequest(http.Request);
            await next(http);
        });
        app.MapDashboard(ManualUrl);
        app.MapGet("/caller", () => new CallerView(Caller.Name, Caller.May, MayChangeOthers: Caller.May.Contains("admin")));
        app.MapGet("/status", async (HttpContext http) =>
        {
            await BeforeStatus();
            if (http.Request.Headers.Authorization == Authorization)
            {
                return Results.Json(Status);
            }

            await BeforeTokenRejection();
            return Problems.TokenNeeded("This token is not in the node's --api-token-file.");
        });
        app.MapGet("/dashboard/runs", () => Results.Text("""{"runs":[]}"""));
        app.MapGet("/jobs", List);
        app.MapGet("/jobs/{id}", (string id) => Jobs.Find(job => job.Id == id) is { } job
            ? Results.Json(job)
            : Problems.JobUnknown(id));
        app.MapGet("/jobs/{id}/history", () => new JsonResponse(History));
        app.MapGet("/jobs/{id}/proof", (string id) => Problems.ProofUnknown(id));
        app.MapPost("/jobs/{action}", (HttpContext http, string action, string? dryRunId, bool dryRun = false) =>
        {
            if (dryRun)
            {
                return Results.Json(new ChangedJobs(10_000, "10,000 jobs would be changed.", DryRunId));
            }

            if (dryRunId != DryRunId)
            {
                return Results.Problem(type: "/problems/dry-run-expired", statusCode: 409);
            }

            BulkChanges.Add($"{action}{http.Request.QueryString}");
            return Results.Json(new ChangedJobs(10_000, "10,000 jobs changed."));
        });
        app.MapDelete("/jobs/{id}", (string id) =>
        {
            Change(id, "cancelled", result: null);
            return Results.Json(new Done("cancelled"));
        });
        app.MapGet("/batches", ListBatches);
        app.MapGet("/batches/{name}", (string name, string? client) =>
            BatchesOf(client).FirstOrDefault(batch => batch.Name == Uri.UnescapeDataString(name)) is { } found
                ? Results.Json(found)
                : Problems.BatchUnknown("There is no such batch."));
        app.MapGet("/events", (HttpContext http) => http.Request.Headers.Authorization == Authorization
            ? Results.Json(EventsResponse)
            : Problems.TokenNeeded("This node requires a token."));
        app.MapGet("/results", (string batch) => Batch.Secret ? Problems.Forbidden("Secret.") : Results.Json(new ResultPage(
            [
                .. Jobs.Where(job => job.Batch == batch).Select(job => new ListedResult(
                    job.Id, job.Name, job.State == "running" ? "pending" : job.State, job.Result, job.Iterations, job.Hash)),
            ],
            NextCursor: null,
            Batch.Expired,
            Batch.Senders ?? [],
            IsComplete,
            Suspect: Suspect)));
        app.MapMethods("/senders", ["POST", "PUT", "DELETE"], (HttpRequest request) =>
        {
            SenderRequests.Enqueue($"{request.Method} {request.QueryString}");
            return Results.Json(new RunView("ok", request.Method == "POST" && request.Query.ContainsKey("run") ? "r" : null));
        });
        foreach (string path in (string[])["/transfer", "/members/{**rest}"])
        {
            app.MapMethods(path, ["POST", "DELETE"], (HttpRequest request) =>
            {
                NodeChanges.Add($"{request.Method} {request.Path}{request.QueryString}");
                return Results.Json(new Done("ok"));
            });
        }

        app.MapMethods("/enqueue", ["PUT"], EnqueueAsync);
        app.MapPost("/jobs", EnqueueManyAsync);
        app.MapPost("/pullCompleted", (int top, string? client) =>
        {
            List<PulledJob> pulled = [.. Jobs.Where(job => job.State == "completed" && (client is null || job.Client == client))
                .Take(top).Select(job => new PulledJob(job.Id, job.Result!, job.Iterations, job.CompletedAt!, job.Name))];
            pulled.ForEach(job => Change(job.Id, "pulled", job.Result));
            return Results.Json(pulled);
        });
    }

    private IEnumerable<BatchView> BatchesOf(string? client) => OtherBatches.Concat(HasBatch ? [Batch] : [])
        .Where(batch => client is null || batch.Owners!.Contains(client))
        .Select(batch => batch with { Senders = batch.Senders ?? [] });

    private IResult ListBatches(string? client, int limit, string search = "", bool unfinished = false, int cursor = 0)
    {
        BatchView[] all =
            [.. BatchesOf(client).Where(batch => batch.Name.Contains(search) && (!unfinished || batch.Pending > 0))];
        return Results.Json(
            new BatchPage([.. all.Skip(cursor).Take(limit)], cursor + limit < all.Length ? $"{cursor + limit}" : null));
    }

    private IResult List(
        string? state, string? batch, string? client, string? search, string? order, int limit = 100, int cursor = 0)
    {
        if (Status.Leader is null)
        {
            return Problems.NoQuorum();
        }

        bool isOneList = order is "first-sent" or "last-sent";
        JobView[] found =
        [
            .. Jobs.Where(job => (state is null || job.State == state || (state == "pending" && job.State == "running"))
                    && (batch is null || job.Batch == batch)
                    && (client is null || job.Client == client)
                    && (search is null || job.Name?.Contains(search) == true
                        || job.Id.EndsWith(search, StringComparison.Ordinal)))
                .OrderBy(job => isOneList ? job.EnqueuedAt : "")
                .GroupBy(job => isOneList || batch is not null ? "" : job.State)
                .SelectMany(queue => order is "newest" or "last-sent" ? queue.Reverse() : queue),
        ];
        return limit > 1000 ? Problems.PageInvalid("The page asks for too many jobs.") : Results.Json(
            new JobPage([.. found.Skip(cursor).Take(limit)], cursor + limit < found.Length ? $"{cursor + limit}" : null));
    }

    private async Task<IResult> EnqueueAsync(HttpContext http, string iterations, string? name, string? batch)
    {
        Enqueues++;
        await BeforeEnqueue();
        using var reader = new StreamReader(http.Request.Body);
        Bodies.Add(await reader.ReadToEndAsync());
        return Results.Json(Add(iterations, name, batch));
    }

    private async Task<IResult> EnqueueManyAsync(HttpContext http, string iterations, string? batch)
    {
        Enqueues++;
        var response = new StringBuilder();
        using var reader = new StreamReader(http.Request.Body);
        foreach (string text in (await reader.ReadToEndAsync()).Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            JsonNode line = JsonNode.Parse(text)!;
            string name = (string)line["name"]!;
            if (Refuse(name) is { } problem)
            {
                response.AppendLine(JsonSerializer.Serialize(problem, ApiJson.Default.ProblemView));
                break;
            }

            if ((string?)line["digest"] is { } digest)
            {
                Digests.Add(digest);
            }
            else
            {
                Bodies.Add(Encoding.UTF8.GetString(Convert.FromBase64String((string)line["data"]!)));
            }

            response.AppendLine(JsonSerializer.Serialize(Add(iterations, name, batch), ApiJson.Default.EnqueuedJob));
        }

        return Results.Text($"{response}");
    }

    private EnqueuedJob Add(string iterations, string? name, string? batch)
    {
        AddJob("running", InputParser.TryParseCount(iterations, out ulong count, out _) ? count : 0, 0.25, 30);
        Jobs[^1] = Jobs[^1] with { Name = name, Batch = string.IsNullOrEmpty(batch) ? null : batch, Client = Caller.Name };
        return new EnqueuedJob(Jobs[^1].Id);
    }
}
