using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Api.Queries;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Scheduler;

namespace JobNode.Api.Changes;

/// <summary>
/// Cancels, pauses, resumes or reprioritizes the unfinished jobs that match a <see cref="Selection"/>, on the leader. A dry run
/// and the change itself find their jobs with the same scan. Cancelling a batch of secret jobs also erases the finished ones.
/// </summary>
internal sealed class BulkChanges(
    ReplicatedJobs jobs,
    SchedulerService scheduler,
    RaftNode raft,
    ChangeSequencer sequencer,
    BulkScheduler scans,
    DryRuns dryRuns,
    EventLog log)
{
    /// <summary>Limits each client to one dry run at a time, which bounds its share of the memory and of the scan time.</summary>
    private readonly ClientMutex _counting = new();

    public async Task<IResult> RunAsync(HttpContext http, Selection requested, BulkOptions options, Change change)
    {
        Caller caller = Caller.Of(http);
        bool allClients = Query.ParseBool(options.AllClients, "allClients", Problems.ParameterInvalid);
        bool isDryRun = Query.ParseBool(options.DryRun, "dryRun", Problems.ParameterInvalid);
        change.IsGlobalPriority = change.Priority > 0 && caller.HasGlobalPriority;
        change.ByOperator = caller.IsOperator;
        string request = $"{caller.Name}\n{change.Kind}\n{change.Priority}\n{allClients}\n{requested}";
        long term = raft.Term;
        DryRun? counted = options.DryRunId is null || isDryRun ? null : dryRuns.Find(options.DryRunId, term);
        if (counted is not null && counted.Request != request)
        {
            return Problems.ParameterInvalid("\"dryRunId\" belongs to another request: repeat the dry run's parameters exactly.");
        }

        Selection selection = counted?.Selection ?? Authorize(http, requested, allClients, change.Kind);
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);
        if (reader.Filter.State is not (JobState.None or JobState.Pending))
        {
            return Problems.PageInvalid(
                "Finished jobs cannot be changed: \"state\" must be pending, running, paused or superseded.");
        }

        bool erasesResults = change.Kind == ChangeKind.Cancel && reader.Filter is { State: JobState.None, Batches: { } batches }
            && jobs.Read(tables => batches.Any(tables.SecretBatches.Contains));
        if (!erasesResults)
        {
            reader = reader with { Filter = reader.Filter with { State = JobState.Pending } };
        }

        Pause? rule = CreateRule(selection, reader.Filter, change);
        PauseLevel level =
            jobs.Read(tables => tables.LegacyRules.Restrict(change)).ByOperator ? PauseLevel.Operator : PauseLevel.Owner;
        bool prefersOwnJobs = selection.Id is null && !allClients && Ownership.PrefersOwnJobs(http.Request);
        bool isOfCaller = selection.Client == caller.Name;
        DefaultNotice notice = default;
        if (prefersOwnJobs && isOfCaller && !caller.IsConfined)
        {
            JobAction widened = ActionOf(change.Kind, selection with { Client = null }, allClients: true);
            var ownJobs = new OwnJobsDefault(selection, change.Kind, Ownership.MayReachOthers(caller, widened), jobs, scans);
            notice = await ownJobs.ExplainAsync(reader, hasRule: rule is not null, http.RequestAborted);
        }

        var summary = new BulkSummary(selection, change, hasRule: rule is not null)
        {
            IsOfCaller = isOfCaller,
            Default = notice,
            IsWidened = prefersOwnJobs && selection.Client is null,
        };
        if (isDryRun)
        {
            using IDisposable turn = await _counting.EnterAsync(caller.Name, http.RequestAborted);
            var found = new JobSet();
            var scan = new BulkScan(reader, change, level);
            await scans.CountAsync(scan, found.Add, http.RequestAborted);
            summary.Count(scan);
            string detail = summary.Describe(jobs, found.Count, isDryRun: true);
            string id = dryRuns.Add(caller.Name, new DryRun(request, term, selection, reader.IgnoringPauses(), found));
            return new JsonResponse(new ChangedJobs(found.Count, detail, id));
        }

        return await sequencer.RunAsync(http, async (propose, isReplay) =>
        {
            if (isReplay)
            {
                return new JsonResponse(new ChangedJobs(WriteProgress.Of(http).Count, "This request was already carried out."));
            }

            if (options.DryRunId is not null && counted is null)
            {
                return Problems.DryRunExpired();
            }

            return await ApplyAsync(http, new Plan(reader, change, level, rule, summary), counted, propose);
        });
    }

    /// <summary>Changes the jobs that a dry run has counted or, if there was none, those that match now.</summary>
    private async Task<IResult> ApplyAsync(HttpContext http, Plan plan, DryRun? counted, Func<Command, Task<Outcome>> propose)
    {
        (JobReader matching, Change change, PauseLevel level, Pause? rule, BulkSummary summary) = plan;
        var progress = WriteProgress.Of(http);
        summary.IsResumed = progress.MayHaveEffect;
        long inherited = progress.Count;
        var scan = new BulkScan(counted?.Candidates ?? matching, change, level, counted?.Jobs);
        try
        {
            await scans.ChangeAsync(scan, ApplyRuleAsync, ApplyPageAsync, http.RequestAborted);
            if (counted is not null)
            {
                scan = new BulkScan(matching, change, level);
                await scans.CountAsync(scan, CountIfLeftAlone, http.RequestAborted);
            }
        }
        catch (Exception) when (progress.Count > inherited)
        {
            log.Add(http, $"{summary.ToEvent(progress.Count - inherited)}, and was interrupted");
            throw;
        }

        summary.Count(scan);
        string detail = summary.Describe(jobs, progress.Count, isDryRun: false);
        log.Add(http, summary.ToEvent(progress.Count - inherited));
        return new JsonResponse(new ChangedJobs(progress.Count, detail));

        void CountIfLeftAlone(JobTables tables, int slot)
        {
            if (!counted.Jobs.Contains(tables, slot))
            {
                summary.LeftAlone++;
            }
        }

        async Task ApplyRuleAsync()
        {
            if (rule is null)
            {
                return;
            }

            bool isPause = change.Kind == ChangeKind.Pause;
            Outcome outcome = await propose(isPause ? new Command { Pause = rule } : new Command { Resume = rule });
            if (outcome.Code == Code.TooManyPauses)
            {
                throw new ProblemException(Problems.TooManyPauses());
            }

            if (outcome.Code == Code.Ok)
            {
                progress.AddRule($"the pause of jobs that are enqueued later was {(isPause ? "set" : "lifted")}");
            }
        }

        async Task ApplyPageAsync(JobId[] page)
        {
            var part = new Change(change) { Jobs = { page.Select(id => id.ToBytes()) } };
            Outcome outcome = await propose(new Command { Change = part, Caller = Caller.Of(http).Name });
            progress.Add(outcome.Changed, "job", summary.Verb);
        }
    }

    /// <summary>The rule for jobs that are enqueued later, if the selection is a client, a batch, or everything paused.</summary>
    private static Pause? CreateRule(Selection selection, JobFilter filter, Change change)
    {
        bool picksJobs = selection.Search is not null || selection.Id is not null || selection.IsSuperseded;
        bool isPauseOfAllStates = change.Kind == ChangeKind.Pause && selection.State is null;
        if (picksJobs || !(isPauseOfAllStates || change.Kind == ChangeKind.Resume))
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

    /// <summary>Returns the selection with the client that it is restricted to.</summary>
    private Selection Authorize(HttpContext http, Selection selection, bool allClients, ChangeKind kind)
    {
        Caller caller = Caller.Of(http);
        JobAction action = ActionOf(kind, selection, allClients);
        Ownership.AuthorizeEach(caller, action, selection.ParseIds() ?? [], jobs);

        // A batch that was paused for all clients is resumed for all of them, or its pause of later jobs would stay.
        bool liftsSharedPause = kind == ChangeKind.Resume && caller.IsOperator
            && selection is { Search: null, IsSuperseded: false } && selection.ParseBatch() is [.., var batch]
            && jobs.Read(tables => tables.Pauses.HasRuleForAllClients(batch));
        string? client = Ownership.OfChange(http, selection, ignorePreference: allClients || liftsSharedPause);
        return selection with { Client = Ownership.Authorize(caller, action, client, allClients) };
    }

    private static JobAction ActionOf(ChangeKind kind, Selection selection, bool allClients)
    {
        bool namesJobs = selection.Id is not null || (allClients && selection == new Selection { Batch = selection.Batch });
        return kind == ChangeKind.Cancel && namesJobs ? JobAction.CancelByName : JobAction.Change;
    }

    private sealed record Plan(JobReader Reader, Change Change, PauseLevel Level, Pause? Rule, BulkSummary Summary);
}
