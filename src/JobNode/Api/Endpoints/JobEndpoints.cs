using JobNode.Api.Changes;
using JobNode.Api.Enqueuing;
using JobNode.Api.Legacy;
using JobNode.Api.Limiting;
using JobNode.Api.LongPolling;
using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Api.Queries;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Settings.Text;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Endpoints;

internal static class JobEndpoints
{
    public const string ReplayedHeader = "Idempotent-Replayed";

    /// <summary>Carries the field "warning" of an enqueue whose response is only the ID.</summary>
    public const string WarningHeader = "Jobnode-Warning";

    public static void MapJobs(this IEndpointRouteBuilder routes)
    {
        routes.MapMethods("/enqueue", ["PUT", "POST"], EnqueueAsync).RequireScope("enqueue").WithMetadata(RouteCost.Upload)
            .WithMetadata(JobField.ParametersOf(Places.Query))
            .WithName("Enqueue")
            .WithSummary("Enqueue a job")
            .WithDescription("Responds once a majority of the voters has the job on disk. The body is hashed as it streams in.")
            .Produces<EnqueuedJob>();
        routes.MapDelete("/jobs/{id}", CancelAsync).RequireScope("enqueue", needsToken: true)
            .WithName("CancelJob")
            .WithSummary("Cancel a job")
            .Produces<CancelledJob>();

        LeaderProxy proxy = routes.ServiceProvider.GetRequiredService<LeaderProxy>();
        routes.MapDelete("/batches/{name}", CancelBatchAsync)
            .RequireScope("enqueue", needsToken: true)
            .AddEndpointFilter(proxy.RunOnLeaderAsync)
            .WithName("CancelBatch")
            .WithSummary("Cancel the unfinished jobs of a batch")
            .Produces<Done>();

        RouteGroupBuilder reads = routes.MapGroup("").Allow(Audience.Client).AddEndpointFilter(proxy.RunOnLeaderAsync);
        reads.MapGet("/jobs", ListAsync)
            .WithName("ListJobs")
            .WithSummary("List jobs")
            .Produces<JobPage>();
        reads.MapGet("/batches", ListBatchesAsync)
            .WithName("ListBatches")
            .WithSummary("List batches")
            .WithDescription("With any parameter but client, returns a page instead of an array.")
            .Produces<List<BatchView>>();
        reads.MapGet(
                "/batches/{name}",
                (HttpContext http, string name, string? client, BatchViews views) => views.GetAsync(http, client))
            .WithName("ReadBatch")
            .WithSummary("Get a batch")
            .Produces<BatchView>();
        reads.MapGet("/clients", (HttpContext http, BatchViews views) => views.ListClientsAsync(http))
            .WithName("ListClients")
            .WithSummary("List clients with jobs")
            .WithDescription("Lists clients that have unfinished jobs or unpulled results.")
            .Produces<List<ClientView>>();
        reads.MapGet("/jobs/{id}", GetAsync)
            .WithName("ReadJob")
            .WithSummary("Get a job")
            .WithDescription("In place of the ID, you can pass \"key:\" followed by the enqueue's Idempotency-Key.")
            .Produces<JobView>();
        reads.MapGet("/jobs/{id}/history", JobHistory.ReadAsync)
            .WithName("ReadHistory")
            .WithSummary("Get a job's history")
            .Produces<List<JobHistoryEntry>>();
        reads.MapGet("/jobs/{id}/proof", GetProofAsync)
            .WithName("ReadProof")
            .WithSummary("Get the proof of a result")
            .WithDescription("For jobs enqueued with proof=true: one line per point, with its position and digest. "
                + "With partial=true, an unfinished job has a proof of the iterations that are committed so far.")
            .Produces<string>(contentType: "text/plain");
    }

    private static async ValueTask<IResult> EnqueueAsync(
        HttpContext http,
        [FromServices] Enqueuer enqueuer,
        [FromServices] Backpressure backpressure,
        [FromServices] MessageLanes lanes,
        [FromServices] EffectiveSettings settings)
    {
        NodeOptions options = settings.Current;
        JobFields fields = await enqueuer.ReadFieldsAsync(http, Places.Query);
        bool mayBeForm = http.Request.IsMultipart() || http.Request.IsUrlEncoded();

        // An invalid query is refused before the body is read, unless a form may still supply the iterations.
        NewJob job = default;
        if (!mayBeForm || fields.Iterations is not null)
        {
            job = fields.ToJob(options.MaxIterations);
        }

        await backpressure.CheckSingleJobAsync(http.RequestAborted);
        (UploadDigest digest, string file) = await http.Request.HashBodyAsync(fields, lanes, options);
        if (mayBeForm)
        {
            // The form may have added fields.
            job = fields.ToJob(options.MaxIterations);
        }

        Enqueued enqueued = await enqueuer.EnqueueAsync(fields.ToUpload(job, digest, Names.SanitizeFileName(file)), http);
        string id = enqueued.Id.ToString();
        if (enqueued.IsReplay)
        {
            http.Response.Headers[ReplayedHeader] = "true";
        }

        if (!Query.WantsText(http.Request))
        {
            return new JsonResponse(new EnqueuedJob(id, Warning: enqueued.Warning, ContinuedFrom: enqueued.ContinuedFrom));
        }

        http.Response.Headers[WarningHeader] = enqueued.Warning;
        return Results.Text(id + "\n");
    }

    private static async Task<IResult> CancelAsync(HttpContext http, string id, CommandRouter router)
    {
        JobId job = Query.ParseJobId(id);
        Command command = Caller.Of(http).Sign(new Command { Cancel = job.ToBytes() });
        Outcome outcome = await router.SendAsync(command, http);
        return outcome.Code switch
        {
            Code.UnknownJob => Problems.JobUnknown(id),
            Code.AlreadyFinished => Problems.AlreadyFinished(id),
            _ => new JsonResponse(new CancelledJob(job.ToString(), JobStates.Cancelled, $"Job {id} was cancelled.")),
        };
    }

    /// <summary>
    /// Cancels a batch's unfinished jobs. Unlike <c>POST /jobs/cancel</c>, this includes other clients' jobs whenever the caller
    /// may cancel those. In that case, an unknown batch is a 404.
    /// </summary>
    private static async Task<IResult> CancelBatchAsync(HttpContext http, string name, BulkChanges bulk, ReplicatedJobs jobs)
    {
        name = Query.LastPathSegment(http);
        var selection = new Selection { Batch = name };
        var cancel = new Change { Kind = ChangeKind.Cancel };
        if (!Ownership.MayReachOthers(Caller.Of(http), JobAction.CancelByName))
        {
            return await bulk.RunAsync(http, selection, new BulkOptions(), cancel);
        }

        bool isUnknown = jobs.Read(tables => LegacySpellings.BatchKeys(name).All(key => tables.Batches.Find(key) is null));
        if (isUnknown)
        {
            return Problems.BatchUnknown(NearestNames.DescribeUnknownBatch(jobs, name, client: null));
        }

        IResult result = await bulk.RunAsync(http, selection, new BulkOptions { AllClients = "true" }, cancel);
        if (result is not JsonResponse)
        {
            return result;
        }

        return new JsonResponse(new Done($"{HumanFormat.Count(WriteProgress.Of(http).Count, "job")} of batch {name} cancelled."));
    }

    private static Task<IResult> ListBatchesAsync(
        HttpContext http, string? client, string? limit, string? cursor, string? search, string? unfinished, BatchViews views)
    {
        bool wantsPage = limit is not null || cursor is not null || search is not null || unfinished is not null;
        if (!wantsPage)
        {
            return views.ListAsync(http, client);
        }

        return views.ListPageAsync(http, client, BatchScan.Parse(limit, cursor, search, unfinished));
    }

    private static async Task<JsonResponse> ListAsync(
        HttpContext http,
        string? state,
        string? batch,
        string? search,
        string? limit,
        string? cursor,
        string? client,
        string? order,
        string? id,
        string? unbatched,
        ReplicatedJobs jobs,
        SchedulerService scheduler,
        EtaService eta,
        [FromServices] EffectiveSettings settings)
    {
        const int MaxScanned = 1_000_000;
        int count = Query.ParseLimit(limit);
        PageCursor? from = Query.ParseCursor(cursor);
        var key = SecretKey.Of(http.Request);
        Selection selection = new Selection { State = state, Batch = batch, Search = search, Client = client, Id = id }
            .WithOwnerOrKey(http, jobs, key);
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order, http.RequestAborted);
        if (id is null)
        {
            reader = reader.OfList();
        }

        if (Query.ParseBool(unbatched, "unbatched", Problems.PageInvalid))
        {
            reader = reader with { Filter = reader.Filter with { IsUnbatchedOnly = true } };
        }

        await RequestMemory.Of(http).ReserveListAsync(Math.Min(count, jobs.Read(reader.CountCandidates)));
        var found = new List<LabeledJob>();
        PageCursor? next = from is null ? reader.Start : reader.Seek(from.Value);
        for (int scanned = 0; next is not null && found.Count < count && scanned < MaxScanned; scanned += JobPages.MaxScanned)
        {
            await http.YieldLockAsync(isFirst: scanned == 0);
            next = jobs.Read(tables =>
            {
                (List<JobRecord> page, PageCursor? nextCursor) = reader.Read(tables, count - found.Count, next.Value);
                found.AddRange(page.Select(job => WithLabels(tables, job, key, settings.Current)));
                return nextCursor;
            });
        }

        return new JsonResponse(new JobPage(await ToViewsAsync(found, scheduler, eta, http.RequestAborted), next?.ToString()));
    }

    private static async Task<IResult> GetAsync(
        HttpContext http,
        string id,
        string? wait,
        ReplicatedJobs jobs,
        JobWaiters waiters,
        ConfigGate config,
        SchedulerService scheduler,
        EtaService eta,
        [FromServices] EffectiveSettings settings)
    {
        const string KeyPrefix = "key:";
        TimeSpan timeout = Query.ParseWait(wait);
        Caller caller = Caller.Of(http);
        var key = SecretKey.Of(http.Request);
        JobId job;
        if (id.StartsWith(KeyPrefix, StringComparison.OrdinalIgnoreCase))
        {
            string text = Query.LastPathSegment(http)[KeyPrefix.Length..];
            job = jobs.Read(tables => FindByKey(tables, text, caller));
        }
        else
        {
            job = Query.ParseJobId(id);
        }

        if (timeout > TimeSpan.Zero && jobs.Read(Find) is not null)
        {
            await waiters.WaitAsync(job, timeout, http.RequestAborted);
            bool hasFinished = jobs.Read(Find) is { State: not JobState.Pending };
            if (hasFinished && !await config.TryReauthorizeAsync(http, http.RequestAborted))
            {
                return ProblemException.NoQuorum(http);
            }
        }

        (LabeledJob? found, long? expiresMs) = jobs.Read<(LabeledJob?, long?)>(tables => Find(tables) is { } record
            ? (WithLabels(tables, record, key, settings.Current), RetentionSweeper.FindExpiryMs(tables, record, settings.Current))
            : default);
        if (found is null)
        {
            return Problems.JobUnknown(id);
        }

        List<JobView> views = await ToViewsAsync([found], scheduler, eta, http.RequestAborted);
        return new JsonResponse(views[0] with { ExpiresAt = expiresMs is null ? null : IsoTime.Format(expiresMs.Value) });

        JobRecord? Find(JobTables tables) => caller.Find(tables, job, key);
    }

    /// <summary>Returns the ID of the job with an Idempotency-Key, or else the default ID, which no job has.</summary>
    private static JobId FindByKey(JobTables tables, string text, Caller caller)
    {
        foreach (UInt128 key in LegacySpellings.EnqueueKeys(tables, text))
        {
            UInt128 stored = caller.IsConfined ? ConfinedKeys.KeyOf(tables, key, caller.Name) : key;
            if (tables.Jobs.FindByKey(stored) is { } job)
            {
                return new JobId(job.Id);
            }
        }

        return default;
    }

    private static async Task<IResult> GetProofAsync(HttpContext http, string id, string? partial, ReplicatedJobs jobs)
    {
        JobId job = Query.ParseJobId(id);
        bool mayBePartial = Query.ParseBool(partial, "partial", Problems.PartialInvalid);
        (HashFunction function, List<ProofPoint> points) = jobs.Read(tables => Caller.Of(http).Find(tables, job) switch
        {
            null => throw new ProblemException(Problems.JobUnknown(id)),
            { HasProof: false } => throw new ProblemException(Problems.ProofUnknown(id)),
            { State: JobState.Pending or JobState.Cancelled } when !mayBePartial =>
                throw new ProblemException(Problems.NotCompleted(id)),
            { } found => (HashFunction.Of(found.Function), tables.Jobs.Proofs.Read(found)),
        });

        // A line is held as UTF-16, and again as UTF-8.
        const int BytesPerPoint = 3 * 150;
        await RequestMemory.Of(http).ReserveAsync(points.Count * BytesPerPoint);
        var proof = new ChainProof(function, points.ConvertAll(point => new ProofLine(point.Position, point.Digest, Number: 0)));
        await http.DisconnectIfStalledAsync(Results.Text(proof.Format()).ExecuteAsync(http));
        return Results.Empty;
    }

    private static LabeledJob WithLabels(JobTables tables, in JobRecord job, SecretKey? key, NodeOptions options) => new(
        job,
        tables.Labels.Of(job.Id),
        tables.Clients.NameOf(job.ClientNumber),
        tables.Labels.IsSuperseded(job.Id),
        IsWithheld: job.IsSecret && key?.Opens(tables, job) != true,
        IsRechecked: job.State == JobState.Pending && new RecheckRule(options.RecheckFrom).Covers(tables, job));

    private static async Task<List<JobView>> ToViewsAsync(
        List<LabeledJob> jobs, SchedulerService scheduler, EtaService eta, CancellationToken token)
    {
        JobId[] pending = [.. jobs.Where(job => job.Job.State == JobState.Pending).Select(job => new JobId(job.Job.Id))];
        Dictionary<JobId, JobProgress> progress = [];
        if (pending.Length > 0)
        {
            progress = await scheduler.QueryAsync(dispatcher => dispatcher.FindProgress(pending), token) ?? [];
        }

        return jobs.ConvertAll(labeled =>
        {
            JobRecord job = labeled.Job;
            JobProgress? running = progress.TryGetValue(new JobId(job.Id), out JobProgress reported) ? reported : null;
            bool isScheduled = job is { State: JobState.Pending, IsPaused: false };
            return View(labeled, running, isScheduled ? eta.OfJob(job) : JobEta.Unknown);
        });
    }

    private static JobView View(LabeledJob labeled, JobProgress? running, JobEta estimate)
    {
        (JobRecord job, JobLabel label, string? client, bool isSuperseded, bool isWithheld, bool isRechecked) = labeled;
        ulong done = Math.Max(job.Done, running?.Done ?? 0);
        string state = running is null ? JobStates.Of(job.State) : JobStates.Running;
        var function = HashFunction.Of(job.Function);
        string? finishedAt = job.FinishedMs == 0 ? null : IsoTime.Format(job.FinishedMs);
        bool hasResult = job.State is JobState.Completed or JobState.Pulled;
        string? result = hasResult && !isWithheld ? function.Format(job.Digest) : null;
        string? name = label.Name.Length == 0 ? null : label.Name;
        string? batch = label.Batch.Length == 0 ? null : LegacySpellings.DisplayName(label.Batch);
        double? secondsToStart = running is null ? estimate.SecondsToStart : null;
        string? node = running?.Node.ApiAddress;
        string? nodeName = running?.Node.Name;

        // An older node ignores the request to recheck.
        isRechecked &= running is not { Node.Protocol: < LogProtocol.Rechecks };
        ulong earlier = job.HasProof ? Continuation.ParseOffset(label.Name) ?? 0 : 0;

        return new JobView(
            new JobId(job.Id).ToString(),
            state,
            job.Iterations,
            done,
            (double)done / job.Iterations,
            estimate.SecondsToEnd,
            job.Priority,
            IsoTime.Format(job.EnqueuedMs),
            finishedAt,
            result,
            name,
            batch,
            client,
            node,
            job.IsPaused,
            secondsToStart,
            function.Name,
            isSuperseded,
            job.HasProof,
            NodeName: nodeName == node ? null : nodeName,
            Secret: isWithheld,
            Rechecked: isRechecked,
            EarlierIterations: earlier,
            ProvenSeconds: job.HasProof ? ProvenTime.SecondsOf((double)earlier + done, function) : null);
    }

    /// <summary>A job with its label and its client's name, which is null if unknown.</summary>
    private sealed record LabeledJob(
        JobRecord Job, JobLabel Label, string? Client, bool IsSuperseded, bool IsWithheld, bool IsRechecked);
}
