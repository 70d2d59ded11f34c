using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Cancels, pauses, resumes or reprioritizes the unfinished jobs that match a <see cref="Selection"/>, on the leader. A dry run
/// and the change itself find their jobs with the same scan.
/// </summary>
internal sealed class BulkChanges(
    ReplicatedJobs jobs,
    SchedulerService scheduler,
    ChangeSequencer sequencer,
    DryRuns dryRuns,
    ProtocolGate gate,
    EventLog log,
    TimeProvider time)
{
    public async Task<IResult> RunAsync(HttpContext http, Selection requested, BulkOptions options, Change change)
    {
        Caller caller = Caller.Of(http);
        bool allClients = Query.ParseBool(options.AllClients, "allClients", Problems.ParameterInvalid);
        bool isDryRun = Query.ParseBool(options.DryRun, "dryRun", Problems.ParameterInvalid);
        change.Overtakes = change.Priority > 0 && caller.HasGlobalPriority;
        change.ByOperator = caller.IsOperator;
        string request = $"{caller.Name}\n{change.Kind}\n{change.Priority}\n{allClients}\n{requested}";
        DryRun? counted = options.DryRunId is null || isDryRun ? null : dryRuns.Find(options.DryRunId);
        if (counted is not null && counted.Request != request)
        {
            return Problems.ParameterInvalid("\"dryRunId\" belongs to another request: repeat the dry run's parameters exactly.");
        }

        Selection selection = counted?.Selection ?? Authorize(http, requested, allClients, change.Kind);
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);
        if (reader.Filter.State is not (JobState.None or JobState.Pending))
        {
            return Problems.PageInvalid("Finished jobs cannot be changed: \"state\" must be pending, running or paused.");
        }

        reader = reader with { Filter = reader.Filter with { State = JobState.Pending } };
        Pause? rule = CreateRule(selection, reader.Filter, change);
        if (jobs.Read(tables => NeedsNamedClients(tables, reader.Filter, rule)))
        {
            await gate.RequireAsync(LogProtocol.NamedClients, http.RequestAborted);
        }

        var summary = new BulkSummary(selection, change, hasRule: rule is not null);
        if (isDryRun)
        {
            var found = new List<JobId>();
            await ScanAsync(reader, change, summary, Collect, http.RequestAborted);
            string detail = jobs.Read(tables => summary.Describe(tables, found.Count, isDryRun: true));
            return new JsonResponse(new ChangedJobs(found.Count, detail, dryRuns.Add(new DryRun(request, selection, [.. found]))));

            Task Collect(JobId[] page)
            {
                found.AddRange(page);
                return Task.CompletedTask;
            }
        }

        return await sequencer.RunAsync(http, async (propose, isReplay) =>
        {
            if (isReplay)
            {
                return new JsonResponse(new ChangedJobs(0, "This request was already carried out."));
            }

            if (options.DryRunId is not null && counted is null)
            {
                return Problems.DryRunExpired();
            }

            if (rule is not null
                && await propose(change.Kind == ChangeKind.Pause ? new Command { Pause = rule } : new Command { Resume = rule })
                    is { Code: Code.TooManyPauses })
            {
                return Problems.TooManyPauses();
            }

            long changed = 0;
            JobReader scope = counted is null ? reader : new JobReader(new JobFilter(JobState.Pending), counted.Jobs, Client: null);
            await ScanAsync(scope, change, counted is null ? summary : null, ApplyAsync, http.RequestAborted);
            if (counted is not null)
            {
                await ScanAsync(reader, change, summary, CountLeftAlone, http.RequestAborted);
            }

            string detail = jobs.Read(tables => summary.Describe(tables, changed, isDryRun: false));
            log.Add(http, summary.ToEvent(changed));
            return new JsonResponse(new ChangedJobs(changed, detail));

            async Task ApplyAsync(JobId[] page) => changed += (await propose(
                new Command { Change = new Change(change) { Jobs = { page.Select(id => id.ToBytes()) } }, Caller = caller.Name }))
                .Changed;

            Task CountLeftAlone(JobId[] page)
            {
                summary.LeftAlone += page.Length;
                return Task.CompletedTask;
            }
        });
    }

    /// <summary>The rule for jobs that are enqueued later, if the selection is a client, a batch, or everything paused.</summary>
    private static Pause? CreateRule(Selection selection, JobFilter filter, Change change)
    {
        if (selection.Search is not null || selection.Id is not null
            || (change.Kind == ChangeKind.Pause ? selection.State is not null : change.Kind != ChangeKind.Resume))
        {
            return null;
        }

        var rule = new Pause
        {
            Name = selection.Describe().Trim(),
            ClientName = selection.Client ?? "",
            BatchKey = (filter.Batches?[^1] ?? 0).ToBytes(),
            ByOperator = change.ByOperator,
        };
        if (filter.Clients is not null)
        {
            rule.Client = (uint)filter.Clients.FirstOrDefault();
        }

        return rule;
    }

    /// <summary>While an older voter remains, a client can be selected only if it has a hash bucket to itself.</summary>
    private static bool NeedsNamedClients(JobTables tables, JobFilter filter, Pause? rule) =>
        tables.Clients.Buckets is { } buckets && filter.Clients is { } clients
        && (clients.Any(bucket => buckets.Of(bucket).Count > 1) || (rule is not null && clients.Length != 1));

    /// <summary>Checks the caller's rights, and returns the selection with the client that it is restricted to.</summary>
    private Selection Authorize(HttpContext http, Selection selection, bool allClients, ChangeKind kind)
    {
        Caller caller = Caller.Of(http);
        JobId[]? ids = selection.ParseIds();

        // The enqueue scope has always allowed cancelling any job by its ID, and any batch by its name.
        bool mayChangeOthers = caller.IsOperator || (kind == ChangeKind.Cancel && !caller.IsConfined
            && (ids is not null || (allClients && selection.Batch is not null && selection with { Batch = null } == new Selection())));
        foreach (JobId id in ids ?? [])
        {
            (bool exists, string? owner) = jobs.Read(
                tables => caller.Find(tables, id) is { } job ? (true, tables.ClientNameOf(job)) : default);
            if (!exists || (!mayChangeOthers && owner != caller.Name))
            {
                throw new ProblemException(exists ? Problems.NotOwner($"Job {id} belongs") : Problems.JobUnknown($"{id}"));
            }
        }

        selection = selection.WithOwner(http, jobs, allClients);
        return mayChangeOthers ? selection
            : !allClients && (selection.Client ?? caller.Name) == caller.Name ? selection with { Client = caller.Name }
            : throw new ProblemException(caller.IsConfined ? Problems.Confined(caller.Name) : Problems.NotOwner("These jobs belong"));
    }

    /// <summary>Passes each page of the jobs that the change would modify to an action, and counts the rest.</summary>
    private async Task ScanAsync(
        JobReader reader, Change change, BulkSummary? summary, Func<JobId[], Task> action, CancellationToken token)
    {
        for (PageCursor? next = reader.Start; next is not null; await Task.Delay(TimeSpan.FromMilliseconds(1), time, token))
        {
            (List<JobRecord> page, next) = jobs.Read(tables => reader.Read(tables, Limits.MaxJobsPerCommand, next.Value));
            Hold rank = change.ByOperator && jobs.Read(tables => tables.Clients.AreNamed) ? Hold.Operator : Hold.Owner;
            JobId[] ids = [.. page.Where(job => job.IsChangedBy(change, rank)).Select(job => new JobId(job.Id))];
            summary?.Count(page, rank);
            if (ids.Length > 0)
            {
                await action(ids);
            }
        }
    }
}
