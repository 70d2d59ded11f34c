using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Security;

namespace JobNode.Api.Sending;

/// <summary>
/// The settings that a run was sent with, for the dashboard's form. A list of jobs cannot tell them: it has no sources, and a
/// job's priority may have changed. The route is not part of the API.
/// </summary>
/// <param name="Iterations">In digits: JavaScript would round a number above 2^53.</param>
/// <param name="Hash">The function's name.</param>
/// <param name="Priority">The one that the run was sent with.</param>
/// <param name="Proof">Whether its jobs have proofs.</param>
/// <param name="IsSameSource">Whether a new run of the source would supersede it.</param>
internal sealed record EarlierRun(string Iterations, string Hash, int Priority, bool Proof, bool IsSameSource)
{
    private const int MaxListed = 100;

    public static void Map(IEndpointRouteBuilder routes) => routes.MapGet("/dashboard/runs", ListAsync)
        .RequireScope("enqueue")
        .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync)
        .ExcludeFromDescription();

    /// <summary>
    /// Lists the caller's runs in a batch: those of the source, and then the others, each newest first. A run counts only while
    /// the batch lists one of its jobs that is not cancelled.
    /// </summary>
    private static async Task<JsonResponse> ListAsync(HttpContext http, string? batch, string? source, ReplicatedJobs jobs)
    {
        UInt128 batchKey = StoredKeys.OfBatch(Query.RequireBatch(batch));
        ulong sourceKey = StoredKeys.OfSource(Query.ParseSource(source ?? ""));
        string client = Caller.Of(http).Name;

        // The jobs without a run count as run 0.
        Dictionary<ulong, EarlierRun> byNumber = [];
        for (PageCursor? next = default(PageCursor); next is { } from;)
        {
            await http.YieldLockAsync(isFirst: from == default);
            next = jobs.Read(tables => ReadPage(tables, from));
        }

        IEnumerable<EarlierRun> runs =
            byNumber.OrderByDescending(run => (run.Value.IsSameSource, run.Key)).Select(run => run.Value);
        return new JsonResponse(new RunLookup([.. runs.Distinct().Take(MaxListed)]));

        PageCursor? ReadPage(JobTables tables, PageCursor from)
        {
            var filter = new JobFilter(Batches: [batchKey], Clients: tables.Clients.NumbersOf(client), IsSuperseded: false);
            (List<JobRecord> page, PageCursor? next) = new JobPages(tables, filter).Read(Limits.MaxJobsPerCommand, from);
            foreach (JobRecord job in page.Where(job => job.State != JobState.Cancelled))
            {
                RunSlot slot = tables.Labels.RunOf(job.Id);
                Run run = slot.Exists ? tables.Runs[slot] : default;
                if (!byNumber.ContainsKey(run.Number))
                {
                    int priority = FirstPriorityOf(job, run.SettingsHash);
                    string hash = HashFunction.NameOf(job.Function);
                    byNumber[run.Number] = new($"{job.Iterations}", hash, priority, job.HasProof, run.SourceKey == sourceKey);
                }
            }

            return next;
        }
    }

    /// <summary>A run keeps only a hash of its settings, but there are few priorities to try.</summary>
    private static int FirstPriorityOf(JobRecord job, ulong settingsHash) => Enumerable.Range(0, Limits.MaxPriority + 1)
        .FirstOrDefault(priority => Run.HashSettings(job with { Priority = priority }) == settingsHash, job.Priority);

    internal sealed record RunLookup(IReadOnlyList<EarlierRun> Runs);
}
