using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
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
        PageCursor? from = Query.ParseCursor(cursor);
        Selection selection = new Selection { Batch = batch, Client = client, Id = id }.WithOwner(http, jobs);
        UInt128[] keys = selection.ParseBatch() ?? [];
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);

        // One read, so that the last page cannot miss the jobs of a sender that has just finished.
        (List<(JobRecord Job, string Name)> page, PageCursor? next, long[] expired, Sender[] senders) = jobs.Read(tables =>
        {
            (List<JobRecord> found, PageCursor? rest) = reader.Read(tables, count, from ?? reader.Start);
            return (
                found.ConvertAll(job => (job, tables.Labels.Of(job.Id).Name)),
                rest,
                keys.SelectMany(key => tables.Labels.TotalsOf(key, selection.Client)).Select(part => part.EvictedCount).ToArray(),
                tables.Senders.Of(Query.BatchKey(name), selection.Client).ToArray());
        });
        return keys.Length > 0 && expired.Length + senders.Length == 0
            ? Problems.BatchUnknown(NearestNames.DescribeUnknownBatch(jobs, name, selection.Client))
            : new JsonResponse(new ResultPage(
                page.ConvertAll(each => ToView(each.Job, each.Name)), next?.ToString(), expired.Sum(), leases.ToViews(senders)));
    }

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
}
