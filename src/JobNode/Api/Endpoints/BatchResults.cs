using System.Globalization;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Api.Queries;
using JobNode.Api.Sending;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Scheduler;
using JobNode.Security;

namespace JobNode.Api.Endpoints;

/// <summary><c>GET /results</c>: lists a batch's jobs with their results, and decides whether that list is complete.</summary>
/// <remarks>
/// The batch may change between two pages, so the cursor counts the results so far. A run that moves or supersedes jobs
/// meanwhile makes that count differ from the batch's.
/// </remarks>
internal static class BatchResults
{
    private const char CountSeparator = '.';

    /// <summary>Replaces the count once a listed job has lacked its result, so that it never adds up to the batch's.</summary>
    private const long Spoiled = -Limits.MaxJobs - 1L;

    public static void MapBatchResults(this IEndpointRouteBuilder routes) =>
        routes.MapGet("/results", ListAsync).Allow(Audience.Client)
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync)
            .WithName("ListResults")
            .WithSummary("List the results of a batch")
            .WithDescription("Lists every job of the batch in the order sent, pulled or not, or the jobs with the given IDs.")
            .Produces<ResultPage>();

    /// <returns>Null if the list has no more jobs than the last run sent.</returns>
    public static LastRunView? ToLastRunView(this ListCounts counts) =>
        counts.Others > 0 ? new LastRunView(counts.LastRun, counts.Others) : null;

    private static async Task<IResult> ListAsync(
        HttpContext http,
        string? batch,
        string? client,
        string? limit,
        string? cursor,
        string? id,
        ReplicatedJobs jobs,
        SchedulerService scheduler,
        SenderLeases leases)
    {
        string name = id is null ? Query.RequireBatch(batch) : Query.ParseBatch(batch);
        int count = Query.ParseLimit(limit, defaultLimit: 1000, Limits.MaxJobsPerCommand);
        (PageCursor? from, long results) = ParseCursor(cursor);
        var secretKey = SecretKey.Of(http.Request);
        Selection selection = new Selection { Batch = batch, Client = client, Id = id }.WithOwnerOrKey(http, jobs, secretKey);
        UInt128[] keys = selection.ParseBatch() ?? [];
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);
        bool isWholeBatch = id is null;
        if (isWholeBatch)
        {
            reader = reader.OfList();
            int retained = jobs.Read(tables => CountByPart(tables, keys, selection.Client).Sum());
            await RequestMemory.Of(http).ReserveListAsync(Math.Min(count, retained));
        }

        // Jobs and senders are read together, so that the last page cannot miss the jobs of a sender that has just finished.
        Page page = jobs.Read(tables =>
        {
            (List<JobRecord> found, PageCursor? next) = reader.Read(tables, count, from ?? reader.Start);
            UInt128 batchKey = StoredKeys.OfBatch(name);
            return new Page(
                found.ConvertAll(job => (job, tables.Labels.NameOf(job.Id))),
                next,
                CountByPart(tables, keys, selection.Client),
                keys.Aggregate(default(ListCounts), (sum, key) => sum + tables.Lists.Count(key, selection.Client)),
                leases.Of(tables, batchKey, selection.Client),
                Quarantines: next is null ? [.. tables.Quarantines.All] : [],
                IsMixed: next is null && isWholeBatch && MixedRuns.Exist(tables, batchKey, selection.Client));
        });
        bool isBatchUnknown = keys.Length > 0 && page.JobsByPart.Length == 0 && page.Senders.Length == 0;
        if (isBatchUnknown)
        {
            return Problems.BatchUnknown(NearestNames.DescribeUnknownBatch(jobs, name, selection.Client));
        }

        if (secretKey is null && page.Jobs.Exists(each => each.Job.IsSecret))
        {
            return Problems.Forbidden("These jobs belong to a time lock: only its command can read their results.");
        }

        List<ListedResult> views = page.Jobs.ConvertAll(each => ToView(each.Job, each.Name));
        bool lacksResult = views.Exists(job => job.Result is null);
        results = lacksResult ? Spoiled : results + views.Count;
        var response = new ResultPage(
            views,
            FormatCursor(page.Next, results),
            page.Counts.Missing,
            leases.ToViews(page.Senders),
            Mixed: page.IsMixed ? true : null,
            LastRun: isWholeBatch ? page.Counts.ToLastRunView() : null,
            Collected: isWholeBatch ? page.Counts.Collected : 0);
        if (page.Quarantines.Length > 0)
        {
            string? suspect = await SuspectResults.DescribeAsync(jobs, reader, page.Quarantines, http.RequestAborted);
            response = response with { Quarantined = page.Quarantines.Length, Suspect = suspect };
        }

        bool canJudgeCompleteness = page.Next is null && isWholeBatch;
        if (!canJudgeCompleteness)
        {
            return new JsonResponse(response);
        }

        bool hasGaps = results < 0 || response.Expired > 0 || page.Senders.Length > 0 || response.Suspect is not null;
        if (hasGaps)
        {
            return new JsonResponse(response with { Complete = false });
        }

        bool hasChanged = results != page.JobsByPart.Sum();
        if (hasChanged)
        {
            return new JsonResponse(response with { Complete = false, Changed = true });
        }

        return new JsonResponse(response with { Complete = true });
    }

    private static int[] CountByPart(JobTables tables, UInt128[] keys, string? client) =>
        [.. keys.SelectMany(key => tables.ListingsOf(key, client)).Select(part => part.Retained)];

    private static string? FormatCursor(PageCursor? next, long results) =>
        next is null ? null : string.Create(CultureInfo.InvariantCulture, $"{next}{CountSeparator}{results}");

    /// <returns>The position, and the count of the results so far.</returns>
    private static (PageCursor? From, long Results) ParseCursor(string? text)
    {
        if (text is null)
        {
            return (null, 0);
        }

        if (text.Split(CountSeparator) is [var position, var count]
            && long.TryParse(count, CultureInfo.InvariantCulture, out long results))
        {
            return (Query.ParseCursor(position), results);
        }

        throw Query.InvalidCursor();
    }

    private static ListedResult ToView(in JobRecord job, string name)
    {
        var function = HashFunction.Of(job.Function);
        bool hasResult = job.State is JobState.Completed or JobState.Pulled;
        string? result = hasResult ? function.Format(job.Digest) : null;
        return new ListedResult(
            new JobId(job.Id).ToString(),
            name.Length > 0 ? name : null,
            JobStates.Of(job.State),
            result,
            job.Iterations,
            function.Name,
            job.HasProof);
    }

    /// <summary>The data that a request copies under the state lock.</summary>
    private sealed record Page(
        List<(JobRecord Job, string Name)> Jobs,
        PageCursor? Next,
        int[] JobsByPart,
        ListCounts Counts,
        Sender[] Senders,
        Quarantine[] Quarantines,
        bool IsMixed);
}
