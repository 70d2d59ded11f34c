using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;

namespace JobNode.Api.Endpoints;

/// <summary><c>GET /results</c>: lists a batch's jobs with their results, and says what the list lacks.</summary>
internal static class BatchResults
{
    public static void MapBatchResults(this IEndpointRouteBuilder routes) =>
        routes.MapGet("/results", ListAsync)
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync)
            .WithName("ListResults")
            .WithSummary("List the results of a batch")
            .WithDescription("Lists every job of the batch in the order sent, pulled or not, and changes nothing.")
            .Produces<ResultPage>();

    private static async Task<IResult> ListAsync(
        HttpContext http,
        string? batch,
        string? client,
        string? limit,
        string? cursor,
        ReplicatedJobs jobs,
        SchedulerService scheduler,
        SenderLeases leases)
    {
        string name = Query.RequireBatch(batch);
        int count = Query.ParseLimit(limit, defaultLimit: 1000, Limits.MaxJobsPerCommand);
        PageCursor? from = Query.ParseCursor(cursor);
        Selection selection = new Selection { Batch = batch, Client = client }.WithOwner(http, jobs);
        UInt128[] keys = selection.ParseBatch()!;
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);

        // One read, so that the last page cannot miss the jobs of a sender that has just finished.
        return jobs.Read<IResult>(tables =>
        {
            BatchTotals[] totals = [.. keys.SelectMany(key => tables.TotalsOf(key, selection.Client))];
            List<SenderView> senders = leases.ToViews(tables.Senders.Of(Query.BatchKey(name), selection.Client));
            if (totals.Length + senders.Count == 0)
            {
                return Problems.BatchUnknown(BatchViews.DescribeUnknown(tables, name, selection.Client));
            }

            (List<JobRecord> page, PageCursor? next) = reader.Read(tables, count, from ?? reader.Start);
            return new JsonResponse(new ResultPage(
                page.ConvertAll(job => ToView(tables, job)), next?.ToString(), totals.Sum(part => part.EvictedCount), senders));
        });
    }

    private static ListedResult ToView(JobTables tables, in JobRecord job)
    {
        var function = HashFunction.Of(job.Function);
        return new ListedResult(
            new JobId(job.Id).ToString(),
            tables.FindLabel(job.Id).Name is { Length: > 0 } name ? name : null,
            job.State.ToString().ToLowerInvariant(),
            job.State is JobState.Completed or JobState.Pulled ? function.Format(job.Digest) : null,
            job.Iterations,
            function.Name);
    }
}
