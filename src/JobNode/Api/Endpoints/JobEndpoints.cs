using System.Runtime.CompilerServices;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Settings;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Endpoints;

internal static class JobEndpoints
{
    public const string KeyHeader = "Idempotency-Key";
    public const string ReplayedHeader = "Idempotent-Replayed";

    public static void MapJobs(this IEndpointRouteBuilder routes)
    {
        routes.MapMethods("/enqueue", ["PUT", "POST"], EnqueueAsync).RequireScope("enqueue")
            .WithName("Enqueue")
            .WithSummary("Send a job")
            .WithDescription("Answers once a majority of the voters has the job on disk. The body is hashed as it streams in.")
            .Produces<EnqueuedJob>();
        routes.MapDelete("/jobs/{id}", CancelAsync).RequireScope("enqueue", ofToken: true)
            .WithName("CancelJob")
            .WithSummary("Cancel a job")
            .Produces<CancelledJob>();

        LeaderCalls leader = routes.ServiceProvider.GetRequiredService<LeaderCalls>();
        routes.MapDelete("/batches/{name}", (HttpContext http, string name, ChangeSequencer changes, EventLog log) =>
                changes.RunAsync(http, propose => CancelBatchAsync(http, propose, log)))
            .RequireScope("enqueue", ofToken: true)
            .AddEndpointFilter(leader.AnswerAtLeaderAsync)
            .WithName("CancelBatch")
            .WithSummary("Cancel the unfinished jobs of a batch")
            .Produces<Done>();

        routes.MapGet("/jobs", ListAsync).AddEndpointFilter(leader.AnswerAtLeaderAsync)
            .WithName("ListJobs")
            .WithSummary("List jobs")
            .Produces<JobPage>();
        routes.MapGet("/batches", ListBatchesAsync).AddEndpointFilter(leader.AnswerAtLeaderAsync)
            .WithName("ListBatches")
            .WithSummary("List batches")
            .Produces<List<BatchView>>();
        routes.MapGet("/clients", ListClients).AddEndpointFilter(leader.AnswerAtLeaderAsync)
            .WithName("ListClients")
            .WithSummary("List clients with jobs")
            .WithDescription("Those with unfinished jobs, or with results that nobody has pulled.")
            .Produces<List<ClientView>>();
        routes.MapGet("/jobs/{id}", GetAsync).AddEndpointFilter(leader.AnswerAtLeaderAsync)
            .WithName("ReadJob")
            .WithSummary("Read a job")
            .WithDescription("Instead of an id, \"key:\" followed by the Idempotency-Key of the enqueue also works.")
            .Produces<JobView>();
        routes.MapGet("/jobs/{id}/history", JobHistory.ReadAsync).AddEndpointFilter(leader.AnswerAtLeaderAsync)
            .WithName("ReadHistory")
            .WithSummary("Read what has happened to a job")
            .Produces<List<PastStep>>();
        routes.MapGet("/jobs/{id}/proof", ReadProofAsync).AddEndpointFilter(leader.AnswerAtLeaderAsync)
            .WithName("ReadProof")
            .WithSummary("Read the proof of a result")
            .WithDescription("For jobs that were sent with proof=true: a line for each checkpoint, with its position and digest.")
            .Produces<string>(contentType: "text/plain");
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<IResult> EnqueueAsync(
        HttpContext http,
        string? iterations,
        string? priority,
        string? name,
        string? batch,
        [FromHeader(Name = KeyHeader)] string? key,
        string? proof,
        [FromServices] Enqueuer cluster,
        [FromServices] Admission admission,
        [FromServices] MessageLanes lanes,
        [FromServices] NodeOptions options)
    {
        var fields = new JobFields
        {
            Iterations = iterations,
            Priority = priority,
            Name = name,
            Batch = batch,
            Key = key,
            Proof = proof,
        };
        bool mayHaveFields = http.Request.IsForm() || http.Request.MayBeFields();
        Job job = mayHaveFields && iterations is null ? new Job() : fields.ToJob(options.IterationsMax);
        admission.CheckSingleJob();
        http.Request.Decode();
        (Digest512 digest, string file) = await http.Request.HashBodyAsync(fields, lanes, options);
        job = mayHaveFields ? fields.ToJob(options.IterationsMax) : job;
        job.Digest = digest.ToBytes();
        job.Name = fields.Name is null ? Query.FileName(file) : job.Name;
        (string id, bool isKnown) = await cluster.SendAsync(job, http);
        if (isKnown)
        {
            http.Response.Headers[ReplayedHeader] = "true";
        }

        return Query.WantsText(http.Request)
            ? Results.Text(id + "\n")
            : new JsonAnswer(new EnqueuedJob(id));
    }

    private static async Task<IResult> CancelAsync(HttpContext http, string id, CommandRouter cluster)
    {
        JobId job = Query.Job(id);
        Outcome outcome = await cluster.SendAsync(new Command { Cancel = job.ToBytes() }, http.RequestAborted);
        return outcome.Code switch
        {
            Code.UnknownJob => Problems.JobUnknown(id),
            Code.AlreadyFinished => Problems.AlreadyFinished(id),
            _ => new JsonAnswer(new CancelledJob(job.ToString(), "cancelled", $"Job {id} was cancelled.")),
        };
    }

    private static async Task<IResult> CancelBatchAsync(HttpContext http, Func<Command, Task<Outcome>> propose, EventLog log)
    {
        string name = Query.EndOfPath(http);
        long cancelled = 0;
        bool isKnown = false;
        foreach (UInt128 key in OldSpellings.OfBatch(name))
        {
            var command = new Command { CancelBatch = new CancelBatch { BatchKey = key.ToBytes(), Max = Limits.PullTopMax } };
            Outcome outcome;
            do
            {
                outcome = await propose(command);
                cancelled += outcome.Changed;
                isKnown |= outcome.Code != Code.UnknownBatch;
            }
            while (outcome.Changed == Limits.PullTopMax);
        }

        if (!isKnown)
        {
            return Problems.BatchUnknown();
        }

        string jobs = $"{Figures.Count(cancelled, "job")} of batch {name}";
        log.Add(http, $"cancelled {jobs}");
        return new JsonAnswer(new Done($"{jobs} cancelled."));
    }

    private static async Task<JsonAnswer> ListBatchesAsync(
        HttpContext http, ReplicatedJobs jobs, WorkDesk desk, Forecaster forecaster)
    {
        IReadOnlyCollection<(JobId, double)> news =
            await desk.AskAsync(dispatcher => dispatcher.SinceCheckpoints(), http.RequestAborted) ?? [];
        (Dictionary<UInt128, double> sinceCheckpoints, int end) = jobs.Read(
            tables => (tables.SumByBatch(news), tables.Labels.Batches.SlotsEnd));
        var parts = new List<(BatchView View, double Done, double Iterations)>();
        for (int slot = 0; slot < end; slot += JobViews.BatchesPerRead)
        {
            await LetOthersReadAsync(isFirst: slot == 0, http);
            parts.AddRange(jobs.Read(tables => tables.ReadBatches(slot, sinceCheckpoints).ConvertAll(found => (
                new BatchView(
                    found.Record.Name.ToString(found.Record.NameRest),
                    found.Batch[JobState.Pending],
                    found.Batch[JobState.Completed],
                    found.Batch[JobState.Pulled],
                    found.Batch[JobState.Cancelled],
                    Progress: 1,
                    found.Batch.Paused,
                    tables.NameClient(found.Batch),
                    found.Batch[JobState.Pending] == 0 ? null : forecaster.OfBatch(found.Record.Key)),
                found.Done,
                (double)found.Batch.Iterations))));
        }

        return new JsonAnswer(parts.GroupBy(part => OldSpellings.ShownBatch(part.View.Name))
            .Select(batch => new BatchView(
                batch.Key,
                batch.Sum(part => part.View.Pending),
                batch.Sum(part => part.View.Completed),
                batch.Sum(part => part.View.Pulled),
                batch.Sum(part => part.View.Cancelled),
                batch.All(part => part.View.Pending == 0) ? 1
                    : batch.Sum(part => part.Done) / batch.Sum(part => part.Iterations),
                batch.Sum(part => part.View.Paused),
                batch.Last().View.Client,
                batch.Max(part => part.View.EtaSeconds)))
            .OrderBy(batch => batch.Name, StringComparer.Ordinal)
            .ToList());
    }

    private static JsonAnswer ListClients(ReplicatedJobs jobs, Forecaster forecaster) => new(
        jobs.Read(tables => tables.ReadClients()).ConvertAll(client => new ClientView(
            client.Name,
            client.Pending,
            client.Completed,
            client.Pending == 0 ? null : forecaster.OfClient(client.Number))));

    /// <summary>Waits between the parts of a long answer, because a thread that takes a lock again at once mostly gets it before
    /// those that wait for it.</summary>
    private static Task LetOthersReadAsync(bool isFirst, HttpContext http) =>
        isFirst ? Task.CompletedTask : Task.Delay(TimeSpan.FromMilliseconds(1), http.Time, http.RequestAborted);

    private static async Task<JsonAnswer> ListAsync(
        HttpContext http,
        string? state,
        string? batch,
        string? search,
        string? limit,
        string? cursor,
        string? client,
        string? order,
        ReplicatedJobs jobs,
        WorkDesk desk,
        Forecaster forecaster)
    {
        const int LooksMax = 1_000_000;
        int count = Query.PageLength(limit);
        var from = default(PageCursor);
        if (cursor is not null && !PageCursor.TryParse(cursor, out from))
        {
            throw new ProblemException(Problems.PageInvalid(
                "\"cursor\" must be the nextCursor of the previous page; leave it out for the first page."));
        }

        var selection = new Selection { State = state, Batch = batch, Search = search, Client = client };
        JobReader reader = await selection.OpenAsync(jobs, desk, order, http.RequestAborted);
        var found = new List<NamedJob>();
        PageCursor? next = cursor is null ? reader.Start : from;
        for (int looks = 0; next is not null && found.Count < count && looks < LooksMax; looks += JobPages.LooksMax)
        {
            await LetOthersReadAsync(isFirst: looks == 0, http);
            next = jobs.Read(tables =>
            {
                (List<JobRecord> page, PageCursor? following) = reader.Read(tables, count - found.Count, next.Value);
                found.AddRange(page.Select(job => NameJob(tables, job)));
                return following;
            });
        }

        return new JsonAnswer(new JobPage(await ViewAsync(found, desk, forecaster, http.RequestAborted), next?.ToString()));
    }

    private static async Task<IResult> GetAsync(
        HttpContext http,
        string id,
        string? wait,
        ReplicatedJobs jobs,
        JobWaiters waiters,
        WorkDesk desk,
        Forecaster forecaster)
    {
        const string KeyPrefix = "key:";
        TimeSpan patience = Query.Wait(wait);
        JobId job;
        if (id.StartsWith(KeyPrefix, StringComparison.OrdinalIgnoreCase))
        {
            string text = Query.EndOfPath(http)[KeyPrefix.Length..];

            // Refuses a key that is too long.
            _ = Query.Key(text, "enqueue");
            job = new JobId(jobs.Read(tables => OldSpellings.OfKey(text, "enqueue")
                .Select(key => tables.FindByKey(key.ToUInt128())).FirstOrDefault(known => known is not null))?.Id ?? 0);
        }
        else
        {
            job = Query.Job(id);
        }

        if (patience > TimeSpan.Zero)
        {
            await waiters.WaitAsync(job, patience, http.RequestAborted);
        }

        NamedJob? found = jobs.Read(tables => tables.Find(job) is { } record ? NameJob(tables, record) : null);
        return found is not null
            ? new JsonAnswer((await ViewAsync([found], desk, forecaster, http.RequestAborted))[0])
            : Problems.JobUnknown(id);
    }

    private static IResult ReadProofAsync(string id, ReplicatedJobs jobs)
    {
        JobId job = Query.Job(id);
        return jobs.Read<IResult>(tables => tables.Find(job) switch
        {
            null => Problems.JobUnknown(id),
            { HasProof: false } => Problems.ProofUnknown(id),
            { State: JobState.Pending or JobState.Cancelled } => Problems.NotCompleted(id),
            { } found => Results.Text($"{ChainProof.Header}\n"
                + string.Concat(tables.Proofs.Read(found).Select(point => $"{point.Position} {point.Digest}\n"))),
        });
    }

    private static NamedJob NameJob(JobTables tables, in JobRecord job) =>
        new(job, tables.FindLabel(job.Id), tables.NameClient(job));

    private static async Task<List<JobView>> ViewAsync(
        List<NamedJob> jobs, WorkDesk desk, Forecaster forecaster, CancellationToken token)
    {
        JobId[] pending = [.. jobs.Where(job => job.Job.State == JobState.Pending).Select(job => new JobId(job.Job.Id))];
        Dictionary<JobId, JobProgress> progress = pending.Length == 0 ? []
            : await desk.AskAsync(dispatcher => dispatcher.FindProgress(pending), token) ?? [];
        return jobs.ConvertAll(job => View(
            job,
            progress.TryGetValue(new JobId(job.Job.Id), out JobProgress running) ? running : null,
            job.Job is { State: JobState.Pending, IsPaused: false } ? forecaster.OfJob(job.Job) : Times.Unknown));
    }

    private static JobView View(NamedJob named, JobProgress? running, Times times)
    {
        (JobRecord job, JobLabel label, string? client) = named;
        ulong done = Math.Max(job.Done, running?.Done ?? 0);
        string state = running is null ? job.State.ToString().ToLowerInvariant() : "running";

        return new JobView(
            new JobId(job.Id).ToString(),
            state,
            job.Iterations,
            done,
            (double)done / job.Iterations,
            times.SecondsToEnd,
            job.Priority,
            Query.Iso(job.EnqueuedMs),
            job.FinishedMs == 0 ? null : Query.Iso(job.FinishedMs),
            job.State is JobState.Completed or JobState.Pulled ? job.Digest.ToString() : null,
            label.Name.Length == 0 ? null : label.Name,
            label.Batch.Length == 0 ? null : OldSpellings.ShownBatch(label.Batch),
            client,
            running?.Node,
            job.IsPaused,
            running is null ? times.SecondsToStart : null);
    }

    /// <summary>A job, and the names of the client that sent it; empty if unknown.</summary>
    private sealed record NamedJob(JobRecord Job, JobLabel Label, string? Client);
}
