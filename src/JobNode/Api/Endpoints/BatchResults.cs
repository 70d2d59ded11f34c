using System.Globalization;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;

namespace JobNode.Api.Endpoints;

/// <summary><c>GET /results</c>: lists a batch's jobs with their results, and decides whether that list is complete.</summary>
/// <remarks>
/// The batch may change between two pages, so the cursor counts the results so far. A run that moves or supersedes jobs
/// meanwhile makes that count differ from the batch's.
/// </remarks>
internal static class BatchResults
{
    private const char CountSeparator = '.';

    /// <summary>The count once a listed job has lacked its result. It never adds up to a batch's.</summary>
    private const long Spoiled = -Limits.MaxJobs - 1L;

    public static void MapBatchResults(this IEndpointRouteBuilder routes) =>
        routes.MapGet("/results", ListAsync)
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync)
            .WithName("ListResults")
            .WithSummary("List the results of a batch")
            .WithDescription("Lists every job of the batch in the order sent, pulled or not, or the jobs with the given IDs.")
            .Produces<ResultPage>();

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
        (PageCursor? from, long? results) = ParseCursor(cursor);
        Selection selection = new Selection { Batch = batch, Client = client, Id = id }.WithOwner(http, jobs);
        UInt128[] keys = selection.ParseBatch() ?? [];
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);
        reader = id is null ? reader.OfList() : reader;

        // One read, so that the last page cannot miss the jobs of a sender that has just finished.
        Page page = jobs.Read(tables =>
        {
            (List<JobRecord> found, PageCursor? next) = reader.Read(tables, count, from ?? reader.Start);
            IEnumerable<Listing> listings = keys.SelectMany(key => tables.ListingsOf(key, selection.Client));
            return new Page(
                found.ConvertAll(job => (job, tables.Labels.NameOf(job.Id))),
                next,
                [.. listings.Select(part => (part.Evicted.Count, part.Retained))],
                [.. tables.Senders.Of(StoredKeys.OfBatch(name), selection.Client)],
                IsMixed: next is null && id is null && OverlappingRuns.Exist(tables, StoredKeys.OfBatch(name), selection.Client));
        });
        if (keys.Length > 0 && page.Parts.Length + page.Senders.Length == 0)
        {
            return Problems.BatchUnknown(NearestNames.DescribeUnknownBatch(jobs, name, selection.Client));
        }

        List<ListedResult> views = page.Jobs.ConvertAll(each => ToView(each.Job, each.Name));
        results = views.Exists(job => job.Result is null) ? Spoiled : results + views.Count;
        var response = new ResultPage(
            views,
            page.Next is null ? null : string.Create(CultureInfo.InvariantCulture, $"{page.Next}{CountSeparator}{results}"),
            page.Parts.Sum(part => part.Expired),
            leases.ToViews(page.Senders),
            Mixed: page.IsMixed ? true : null);
        if (page.Next is not null || id is not null || results is null)
        {
            return new JsonResponse(response);
        }

        bool hasGaps = results < 0 || response.Expired > 0 || page.Senders.Length > 0;
        bool hasChanged = !hasGaps && results != page.Parts.Sum(part => part.Retained);
        return new JsonResponse(hasChanged
            ? response with { Complete = false, Changed = true, Senders = [OldReaders.PlaceholderSender(selection.Client)] }
            : response with { Complete = !hasGaps });
    }

    /// <returns>No count if the cursor is from a leader up to 0.17.</returns>
    private static (PageCursor? From, long? Results) ParseCursor(string? text) => text?.Split(CountSeparator) switch
    {
        null => (null, 0),
        [var position, var count] when long.TryParse(count, CultureInfo.InvariantCulture, out long results) =>
            (Query.ParseCursor(position), results),
        var parts => (Query.ParseCursor(parts is [var position, ""] ? position : text), null),
    };

    private static ListedResult ToView(in JobRecord job, string name)
    {
        var function = HashFunction.Of(job.Function);
        return new ListedResult(
            new JobId(job.Id).ToString(),
            name.Length > 0 ? name : null,
            JobStates.Of(job.State),
            job.State is JobState.Completed or JobState.Pulled ? function.Format(job.Digest) : null,
            job.Iterations,
            function.Name);
    }

    /// <summary>What is copied under the lock.</summary>
    private sealed record Page(
        List<(JobRecord Job, string Name)> Jobs,
        PageCursor? Next,
        (long Expired, int Retained)[] Parts,
        Sender[] Senders,
        bool IsMixed);
}
