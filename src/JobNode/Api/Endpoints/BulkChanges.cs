using System.Runtime.CompilerServices;
using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;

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

        var plan = new Plan(reader, change, rule, new BulkSummary(selection, change, hasRule: rule is not null));
        if (isDryRun)
        {
            var found = new List<JobId>();
            await foreach (JobId[] page in ScanAsync(reader, change, plan.Summary, http.RequestAborted))
            {
                found.AddRange(page);
            }

            string detail = plan.Summary.Describe(jobs, found.Count, isDryRun: true);
            string id = dryRuns.Add(new DryRun(request, selection, [.. found]));
            return new JsonResponse(new ChangedJobs(found.Count, detail, id));
        }

        return await sequencer.RunAsync(http, async (propose, isReplay) =>
            isReplay ? new JsonResponse(new ChangedJobs(0, "This request was already carried out."))
            : options.DryRunId is not null && counted is null ? Problems.DryRunExpired()
            : await ApplyAsync(http, plan, counted?.Jobs, propose));
    }

    /// <summary>Changes the jobs that a dry run has counted or, if there was none, those that match now.</summary>
    private async Task<IResult> ApplyAsync(HttpContext http, Plan plan, JobId[]? counted, Func<Command, Task<Outcome>> propose)
    {
        (JobReader matching, Change change, Pause? rule, BulkSummary summary) = plan;
        if (rule is not null
            && await propose(change.Kind == ChangeKind.Pause ? new Command { Pause = rule } : new Command { Resume = rule })
                is { Code: Code.TooManyPauses })
        {
            return Problems.TooManyPauses();
        }

        long changed = 0;
        await foreach (JobId[] page in counted is null ? ScanAsync(matching, change, summary, http.RequestAborted)
            : ScanAsync(new JobReader(new JobFilter(JobState.Pending), counted, Client: null), change, null, http.RequestAborted))
        {
            var part = new Change(change) { Jobs = { page.Select(id => id.ToBytes()) } };
            changed += (await propose(new Command { Change = part, Caller = Caller.Of(http).Name })).Changed;
        }

        if (counted is not null)
        {
            await foreach (JobId[] page in ScanAsync(matching, change, summary, http.RequestAborted))
            {
                summary.LeftAlone += page.Length;
            }
        }

        string detail = summary.Describe(jobs, changed, isDryRun: false);
        log.Add(http, summary.ToEvent(changed));
        return new JsonResponse(new ChangedJobs(changed, detail));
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

        // The enqueue scope allows cancelling any job by its ID, and any batch by its name.
        bool namesJobs = ids is not null || (allClients && selection == new Selection { Batch = selection.Batch });
        bool mayChangeOthers = caller.IsOperator || (kind == ChangeKind.Cancel && namesJobs && !caller.IsConfined);
        foreach (JobId id in ids ?? [])
        {
            (bool exists, string? owner) = jobs.Read(
                tables => caller.Find(tables, id) is { } job ? (true, tables.ClientNameOf(job)) : default);
            if (!exists || (!mayChangeOthers && owner != caller.Name))
            {
                throw exists ? Ownership.Forbid(caller, $"Job {id} belongs") : new ProblemException(Problems.JobUnknown($"{id}"));
            }
        }

        // A pause made before the caller's first job covers all clients, so the same request as a resume must too.
        UInt128 batch = selection.ParseBatch()?[^1] ?? 0;
        bool liftsSharedPause = kind == ChangeKind.Resume && selection.Search is null
            && jobs.Read(tables => tables.Pauses.All.Any(
                rule => rule is { HasClient: false, ClientName: "" } && (batch == 0 || rule.BatchKey.ToUInt128() == batch)));
        selection = selection.WithOwner(http, jobs, allClients || liftsSharedPause);
        return mayChangeOthers ? selection
            : !allClients && (selection.Client ?? caller.Name) == caller.Name ? selection with { Client = caller.Name }
            : throw Ownership.Forbid(caller, "These jobs belong");
    }

    /// <summary>Yields the jobs that a change would modify, a page at a time, and counts all matches in the summary.</summary>
    private async IAsyncEnumerable<JobId[]> ScanAsync(
        JobReader reader, Change change, BulkSummary? summary, [EnumeratorCancellation] CancellationToken token)
    {
        Hold rank = change.ByOperator && jobs.Read(tables => tables.Clients.AreNamed) ? Hold.Operator : Hold.Owner;
        for (PageCursor? next = reader.Start; next is not null; await Task.Delay(TimeSpan.FromMilliseconds(1), time, token))
        {
            (List<JobRecord> page, next) = jobs.Read(tables => reader.Read(tables, Limits.MaxJobsPerCommand, next.Value));
            JobId[] ids = [.. page.Where(job => job.IsChangedBy(change, rank)).Select(job => new JobId(job.Id))];
            summary?.Count(page, rank);
            if (ids.Length > 0)
            {
                yield return ids;
            }
        }
    }

    private sealed record Plan(JobReader Reader, Change Change, Pause? Rule, BulkSummary Summary);
}
