using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>Cancels, pauses, resumes or reprioritizes all unfinished jobs that match a <see cref="Selection"/>.</summary>
internal sealed class BulkEndpoints(
    ReplicatedJobs jobs, SchedulerService scheduler, ChangeSequencer sequencer, EventLog log, TimeProvider time)
{
    public static void Map(IEndpointRouteBuilder routes)
    {
        LeaderProxy proxy = routes.ServiceProvider.GetRequiredService<LeaderProxy>();
        ProtocolGate gate = routes.ServiceProvider.GetRequiredService<ProtocolGate>();
        RouteGroupBuilder group = routes.MapGroup("/jobs").RequireScope("enqueue", needsToken: true)
            .AddEndpointFilter(async (context, next) =>
            {
                // Check before forwarding, because an older leader lacks these routes.
                await gate.RequireAsync(LogProtocol.BulkChanges, context.HttpContext.RequestAborted);
                return await next(context);
            })
            .AddEndpointFilter(proxy.RunOnLeaderAsync);
        group.MapPost("/cancel", (HttpContext http, [AsParameters] Selection selection, string? dryRun, BulkEndpoints bulk) =>
                bulk.ChangeAsync(http, selection, dryRun, new Change { Kind = ChangeKind.Cancel }, "cancelled"))
            .WithName("CancelJobs")
            .WithSummary("Cancel all selected jobs")
            .Produces<ChangedJobs>();
        group.MapPost("/pause", (HttpContext http, [AsParameters] Selection selection, string? dryRun, BulkEndpoints bulk) =>
                bulk.ChangeAsync(http, selection, dryRun, new Change { Kind = ChangeKind.Pause }, "paused"))
            .WithName("PauseJobs")
            .WithSummary("Pause all selected jobs")
            .WithDescription("Running jobs checkpoint and stop. Unless \"state\" or \"search\" is given, matching jobs enqueued "
                + "later are also paused.")
            .Produces<ChangedJobs>();
        group.MapPost("/resume", (HttpContext http, [AsParameters] Selection selection, string? dryRun, BulkEndpoints bulk) =>
                bulk.ChangeAsync(http, selection, dryRun, new Change { Kind = ChangeKind.Resume }, "resumed"))
            .WithName("ResumeJobs")
            .WithSummary("Resume all selected jobs that are paused")
            .Produces<ChangedJobs>();
        group.MapPost(
                "/priority",
                (HttpContext http, [AsParameters] Selection selection, string? dryRun, string? priority, BulkEndpoints bulk) =>
                    bulk.ChangeAsync(
                        http,
                        selection,
                        dryRun,
                        new Change { Kind = ChangeKind.Priority, Priority = (uint)Query.ParsePriority(priority) },
                        $"moved to priority {Query.ParsePriority(priority)}"))
            .WithName("PrioritizeJobs")
            .WithSummary("Change the priority of all selected jobs")
            .Produces<ChangedJobs>();
    }

    /// <param name="http">The request.</param>
    /// <param name="selection">The jobs to change.</param>
    /// <param name="dryRun">Whether to count the jobs without changing them.</param>
    /// <param name="change">The change to apply.</param>
    /// <param name="verb">Past participle for messages, such as "cancelled".</param>
    private async Task<IResult> ChangeAsync(HttpContext http, Selection selection, string? dryRun, Change change, string verb)
    {
        Caller caller = Caller.Of(http);
        if (selection.IsEmpty)
        {
            return Problems.PageInvalid("Select jobs with \"client\", \"batch\", \"search\" (part of the name) or \"state\": "
                + "state=pending selects all unfinished jobs.");
        }

        if (caller.OwnJobsOnly && string.IsNullOrEmpty(selection.Client))
        {
            selection = selection with { Client = caller.Name };
        }

        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);
        if (reader.Filter.State is not (JobState.None or JobState.Pending))
        {
            return Problems.PageInvalid("Finished jobs cannot be changed: \"state\" must be pending, running or paused.");
        }

        reader = reader with { Filter = reader.Filter with { State = JobState.Pending } };
        if (CheckClients(reader.Filter.Clients ?? [], caller.OwnJobsOnly ? caller.Client : null) is { } problem)
        {
            return problem;
        }

        change.Overtakes = change.Priority > 0 && caller.HasGlobalPriority;
        if (Query.ParseBool(dryRun, "dryRun", Problems.ParameterInvalid))
        {
            uint count = await ChangeJobsAsync(reader, change, CountAsync, http.RequestAborted);
            return new JsonResponse(new ChangedJobs(count, $"{Describe(count)} would be {verb}."));
        }

        return await sequencer.RunAsync(http, async propose =>
        {
            string suffix = await ChangeFutureJobsAsync(reader.Filter, selection, change.Kind, propose);
            uint count = await ChangeJobsAsync(reader, change, propose, http.RequestAborted);
            string subject = Describe(count);
            log.Add(
                http, change.Kind == ChangeKind.Priority ? $"gave priority {change.Priority} to {subject}" : $"{verb} {subject}");
            return new JsonResponse(new ChangedJobs(count, $"{subject} {verb}.{suffix}"));
        });

        string Describe(uint count) => $"{HumanFormat.Count(count, "job")}{selection.Description}";

        static Task<Outcome> CountAsync(Command command) =>
            Task.FromResult(new Outcome { Changed = (uint)command.Change.Jobs.Count });
    }

    /// <returns>The number of changed jobs.</returns>
    private async Task<uint> ChangeJobsAsync(
        JobReader reader, Change change, Func<Command, Task<Outcome>> propose, CancellationToken token)
    {
        uint count = 0;
        for (PageCursor? next = reader.Start; next is not null; await Task.Delay(TimeSpan.FromMilliseconds(1), time, token))
        {
            var part = new Change(change);
            next = jobs.Read(tables =>
            {
                (List<JobRecord> page, PageCursor? nextCursor) = reader.Read(tables, Limits.MaxJobsPerCommand, next.Value);
                part.Jobs.Add(page.Where(job => AppliesTo(change, job)).Select(job => job.Id.ToBytes()));
                return nextCursor;
            });
            count += part.Jobs.Count == 0 ? 0 : (await propose(new Command { Change = part })).Changed;
        }

        return count;
    }

    private static bool AppliesTo(Change change, in JobRecord job) => change.Kind switch
    {
        ChangeKind.Cancel => true,
        ChangeKind.Pause => !job.IsPaused,
        ChangeKind.Resume => job.IsPaused,
        _ => job.Priority != change.Priority,
    };

    /// <summary>
    /// Checks ownership. Jobs store only their client's hash bucket, so a shared bucket is rejected as ambiguous.
    /// </summary>
    private Problem? CheckClients(int[] clients, int? owner)
    {
        if (owner is not null && clients.Any(client => client != owner))
        {
            return Problems.Forbidden("These jobs belong to another client: changing them needs a token with the admin scope.");
        }

        string[]? names = jobs.Read(
            tables => clients.Select(tables.Producers.Of).FirstOrDefault(names => names.Count > 1)?.ToArray());
        return names is null ? null : Problems.ClientAmbiguous(string.Join(" and ", names));
    }

    /// <summary>Pauses or resumes future jobs of the selected clients or batch.</summary>
    /// <returns>A sentence to append to the response, or an empty string.</returns>
    private static async Task<string> ChangeFutureJobsAsync(
        JobFilter filter, Selection selection, ChangeKind kind, Func<Command, Task<Outcome>> propose)
    {
        if (!string.IsNullOrEmpty(selection.Search)
            || (kind == ChangeKind.Pause ? !string.IsNullOrEmpty(selection.State) : kind != ChangeKind.Resume))
        {
            return "";
        }

        int?[] clients = [.. filter.Clients?.Select(client => (int?)client) ?? [null]];
        foreach (int? client in clients)
        {
            var pause = new Pause { Name = selection.Description.Trim() };
            pause.BatchKey = filter.Batches?[^1].ToBytes() ?? pause.BatchKey;
            if (client is not null)
            {
                pause.Client = (uint)client;
            }

            Outcome outcome = await propose(
                kind == ChangeKind.Pause ? new Command { Pause = pause } : new Command { Resume = pause });
            if (outcome.Code == Code.TooManyPauses)
            {
                throw new ProblemException(Problems.TooManyPauses());
            }
        }

        return kind == ChangeKind.Pause && clients.Length > 0 ? " Jobs enqueued later will also be paused." : "";
    }
}
