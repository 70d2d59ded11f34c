using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Api.Sending;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Security;
using JobNode.Settings.Text;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Endpoints;

/// <summary>
/// <c>/senders</c>: a client says that it has more jobs for a batch, that it is still alive, and that it has finished.
/// </summary>
internal static class SenderEndpoints
{
    public static readonly TimeSpan DefaultLease = TimeSpan.FromSeconds(60);

    public static void MapSenders(this IEndpointRouteBuilder routes)
    {
        RouteGroupBuilder group = routes.MapGroup("").RequireScope("enqueue")
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync);
        group.MapPost("/senders", BeginAsync)
            .WithName("BeginSending")
            .WithSummary("Announce more jobs for a batch")
            .WithDescription("The batch is not completed until the sender finishes, and is incomplete if its lease runs out. "
                + "A run that begins with replace=true supersedes all the client's other jobs in the batch when it finishes.")
            .Produces<RunView>();
        group.MapPut("/senders", Renew)
            .WithName("RenewSender")
            .WithSummary("Renew a sender's lease")
            .WithDescription("A lease of 0 says that the sender has stopped.")
            .Produces<Done>();
        group.MapDelete("/senders", FinishAsync)
            .WithName("FinishSending")
            .WithSummary("Declare that a sender has sent everything")
            .WithDescription("With a run, supersedes its source's earlier runs. Without a source, accepts the batch as it is. "
                + "A run of one file also counts as sending DIR/* and DIR/*.EXTENSION again. "
                + $"\"Prefer: {ApiHeaders.OthersInDirectory}\" rules out the first, and "
                + $"\"Prefer: {ApiHeaders.OthersWithExtension}\" both.")
            .Produces<RunView>();
    }

    private static async Task<IResult> BeginAsync(
        HttpContext http,
        string? batch,
        string? source,
        string? files,
        string? lease,
        string? run,
        string? machine,
        string? replace,
        string? ownKeys,
        [FromServices] CommandRouter router,
        [FromServices] RunService runs,
        [FromServices] SenderLeases leases,
        [FromServices] Backpressure backpressure)
    {
        Sender sender = Identify(http, batch, source, run: null);
        sender.SourceKey = StoredKeys.OfSource(sender.Source);
        sender.Files = Query.ParseFiles(files);
        TimeSpan duration = string.IsNullOrEmpty(lease) ? DefaultLease : Query.ParseLease(lease);
        sender.LeaseMs = (uint)duration.TotalMilliseconds;
        var options = RunOptions.Parse(run, machine, replace, ownKeys);
        await backpressure.CheckAsync(http.RequestAborted);
        string? warning = options is null ? null : runs.Prepare(http, sender, options);
        Outcome outcome = await router.SendAsync(new Command { BeginSending = sender }, http);
        if (outcome.Code == Code.TooManySenders)
        {
            return Problems.TooManySenders();
        }

        if (outcome.Code is not (Code.Ok or Code.Duplicate))
        {
            return backpressure.Explain(outcome.Shortage) ?? Problems.RunEnded();
        }

        leases.Renew(sender, TimeSpan.FromMilliseconds(sender.LeaseMs), isHeartbeat: false);
        string detail = $"Batch {sender.Batch} waits for the jobs of {sender.Source}.";
        if (run is null)
        {
            return new JsonResponse(new RunView(detail));
        }

        return new JsonResponse(new RunView(detail, RunId.Format(run, sender.Client), sender.Client, warning));
    }

    private static JsonResponse Renew(
        HttpContext http,
        string? batch,
        string? source,
        string? lease,
        string? run,
        ReplicatedJobs jobs,
        SenderLeases leases,
        DisplacedSenders displaced)
    {
        TimeSpan? duration = ParseRenewal(lease);
        Sender[] senders = run is null
            ? FindWithinReach(http, jobs, batch, source ?? "")
            : FindOfRun(jobs, Identify(http, batch, source, run));
        if (senders.Length == 0)
        {
            bool isDisplaced = run is not null
                && jobs.Read(tables => displaced.TryRenew(tables, Identify(http, batch, source, run), duration));
            bool isAwaited = isDisplaced && duration != TimeSpan.Zero;
            return new JsonResponse(new Done(isAwaited ? "The lease was renewed." : "The batch does not wait for this sender."));
        }

        foreach (Sender sender in senders)
        {
            leases.Renew(sender, duration ?? TimeSpan.FromMilliseconds(sender.LeaseMs), isHeartbeat: true);
        }

        bool hasStopped = duration == TimeSpan.Zero;
        string detail = hasStopped ? "The sender has stopped, so the batch is incomplete." : "The lease was renewed.";
        return new JsonResponse(new Done(detail));
    }

    /// <returns>The new duration of the lease, or null to keep the one that the sender began with.</returns>
    private static TimeSpan? ParseRenewal(string? lease) => lease switch
    {
        null or "" => null,
        "0" or "0s" => TimeSpan.Zero,
        _ => Query.ParseLease(lease),
    };

    private static async Task<IResult> FinishAsync(
        HttpContext http,
        string? batch,
        string? source,
        string? run,
        ReplicatedJobs jobs,
        CommandRouter router,
        RunService runs,
        DisplacedSenders displaced)
    {
        if (run is not null)
        {
            return new JsonResponse(await runs.FinishAsync(http, Identify(http, batch, source, run)));
        }

        Sender[] senders = FindWithinReach(http, jobs, batch, source);
        Caller caller = Caller.Of(http);
        UInt128 key = StoredKeys.OfBatch(Query.RequireBatch(batch));
        string? client = source is null && caller.IsOperator ? null : caller.Name;
        int count = senders.Length + CountDisplaced();
        displaced.Dismiss(key, client, source is null ? null : Query.ParseSource(source));
        count -= CountDisplaced();
        if (count == 0)
        {
            string whose = caller.IsOperator ? "" : " of yours";
            return new JsonResponse(new Done($"Batch {batch} was not waiting for any sender{whose}."));
        }

        foreach (Sender[] chunk in senders.Chunk(Limits.MaxSendersPerClient))
        {
            await router.SendAsync([.. chunk.Select(sender => new Command { RemoveSender = sender })], http);
            WriteProgress.Of(http).Add(chunk.Length, "sender", "removed");
        }

        return new JsonResponse(new Done($"Batch {batch} no longer waits for {HumanFormat.Count(count, "sender")}."));

        int CountDisplaced() => jobs.Read(tables => displaced.Of(tables, key, client).Count());
    }

    private static Sender Identify(HttpContext http, string? batch, string? source, string? run)
    {
        string name = Query.RequireBatch(batch);
        RunId id = run is null ? new RunId(0, Caller.Of(http).Name) : RunId.Parse(run, Caller.Of(http));
        return new Sender
        {
            BatchKey = StoredKeys.OfBatch(name).ToBytes(),
            Batch = name,
            Client = id.Client,
            Source = Query.ParseSource(source ?? ""),
            Run = id.Key.ToBytes(),
        };
    }

    /// <summary>Finds the sender of a run, unless a later run has replaced it.</summary>
    private static Sender[] FindOfRun(ReplicatedJobs jobs, Sender named) => jobs.Read<Sender[]>(tables =>
    {
        Sender? found = tables.Senders.Find(named.BatchKey.ToUInt128(), named.Client, named.Source);
        return found is not null && found.Run == named.Run ? [found] : [];
    });

    /// <summary>
    /// Finds the caller's senders, or an operator's choice of anybody's. Without tokens everybody is an operator, and a client is
    /// its address, which may change when it fails over to another node.
    /// </summary>
    private static Sender[] FindWithinReach(HttpContext http, ReplicatedJobs jobs, string? batch, string? source)
    {
        Caller caller = Caller.Of(http);
        UInt128 key = StoredKeys.OfBatch(Query.RequireBatch(batch));
        if (source is not null)
        {
            source = Query.ParseSource(source);
        }

        return jobs.Read<Sender[]>(tables =>
        {
            if (source is not null && tables.Senders.Find(key, caller.Name, source) is { } own)
            {
                return [own];
            }

            string? client = Ownership.Authorize(caller, JobAction.Change, client: null);
            return [.. tables.Senders.Of(key, client).Where(sender => source is null || sender.Source == source)];
        });
    }
}
