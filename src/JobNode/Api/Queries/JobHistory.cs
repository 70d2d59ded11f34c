using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Scheduler;

namespace JobNode.Api.Queries;

/// <summary>Reconstructs a job's timeline from what the cluster still retains.</summary>
internal static class JobHistory
{
    public static async Task<IResult> ReadAsync(HttpContext http, string id, ReplicatedJobs jobs, SchedulerService scheduler)
    {
        JobId job = Query.ParseJobId(id);
        IReadOnlyList<(long TimeMs, string Node)> assignments =
            await scheduler.QueryAsync(dispatcher => dispatcher.History.Of(job), http.RequestAborted) ?? [];
        return jobs.Read<IResult>(tables =>
        {
            if (Caller.Of(http).Find(tables, job) is not { } record)
            {
                return Problems.JobUnknown(id);
            }

            return new JsonResponse(BuildEntries(tables, record, assignments));
        });
    }

    private static List<JobHistoryEntry> BuildEntries(
        JobTables tables, JobRecord job, IReadOnlyList<(long TimeMs, string Node)> assignments)
    {
        var entries = new List<JobHistoryEntry> { At(job.EnqueuedMs, $"Enqueued{By(tables.Clients.NameOf(job.ClientNumber))}") };
        entries.AddRange(assignments.Select(assignment => At(assignment.TimeMs, $"Assigned to {assignment.Node}")));
        if (job.FinishedMs > 0)
        {
            string text = job.State == JobState.Cancelled
                ? $"Cancelled{By(tables.Queues.Cancellations.CallerOf(job.Sequence))}"
                : "Completed";
            entries.Add(At(job.FinishedMs, text));
        }

        if (tables.Deliveries.FindPull(job) is { } pull)
        {
            string? client = tables.Deliveries.Pulls.Consumers.NameOf(pull.Consumer);
            string text = pull.Kind == PullKind.Leased
                ? $"Returns to the queue unless {client ?? "its consumer"} acknowledges it"
                : $"Pulled{By(client)}";
            entries.Add(At(pull.TimeMs, text));
        }

        if (tables.Deliveries.Leases.Retries.FindDueMs(job.Id) is { } dueMs)
        {
            string text = $"Returns to the queue, since delivery {tables.Deliveries.Leases.DeliveriesOf(job.Id)} has failed";
            entries.Add(At(Math.Max(dueMs, job.FinishedMs), text));
        }

        return entries;
    }

    private static string By(string? client) => client is null ? "" : $" by {client}";

    private static JobHistoryEntry At(long timeMs, string text) => new(IsoTime.Format(timeMs), text);
}
