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
/// The settings that a folder was sent with, for the dashboard's form. A list of jobs cannot tell them: it has no sources, and a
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

    /// <summary>An old leader lacks the route. That needs no <see cref="ProtocolGate"/>: the form warns of any failure.</summary>
    public static void Map(IEndpointRouteBuilder routes) => routes.MapGet("/dashboard/runs", List)
        .RequireScope("enqueue")
        .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync)
        .ExcludeFromDescription();

    /// <summary>
    /// Lists the caller's runs of a source, and then those of other sources that have sent files in one of the folders, each
    /// newest first. Slashes separate the folders. A run counts only while the batch lists one of its jobs that is not cancelled.
    /// </summary>
    private static JsonResponse List(HttpContext http, string? batch, string? source, string? folders, ReplicatedJobs jobs)
    {
        var search = new Search(
            StoredKeys.OfBatch(Query.RequireBatch(batch)),
            Caller.Of(http).Name,
            StoredKeys.OfSource(Query.ParseSource(source ?? "")),
            [.. (folders ?? "").Split('/', StringSplitOptions.RemoveEmptyEntries).Select(folder => $"{folder}/")]);
        List<EarlierRun> runs = [.. jobs.ReadPages<(ulong Number, EarlierRun Run), PageCursor>(search.ReadPage)
            .GroupBy(found => found.Run, found => found.Number)
            .OrderByDescending(numbers => (numbers.Key.IsSameSource, numbers.Max()))
            .Select(numbers => numbers.Key)
            .Take(MaxListed)];
        return new JsonResponse(runs);
    }

    /// <summary>A run keeps only a hash of its settings, but there are few priorities to try.</summary>
    private static int FirstPriorityOf(JobRecord job, ulong settingsHash) => Enumerable.Range(0, Limits.MaxPriority + 1)
        .FirstOrDefault(priority => Run.HashSettings(job with { Priority = priority }) == settingsHash, job.Priority);

    private sealed class Search(UInt128 batch, string client, ulong source, string[] prefixes)
    {
        /// <summary>The runs that were found, by number. The jobs without a run count as run 0.</summary>
        private readonly HashSet<ulong> _found = [];

        public (IEnumerable<(ulong, EarlierRun)>, PageCursor?) ReadPage(JobTables tables, PageCursor from)
        {
            var filter = new JobFilter(Batches: [batch], Clients: tables.Clients.NumbersOf(client), IsSuperseded: false);
            (List<JobRecord> page, PageCursor? next) = new JobPages(tables, filter).Read(Limits.MaxJobsPerCommand, from);
            List<(ulong, EarlierRun)> runs = [];
            foreach (JobRecord job in page.Where(job => job.State != JobState.Cancelled))
            {
                RunSlot slot = tables.Labels.RunOf(job.Id);
                Run run = slot.Exists ? tables.Runs[slot] : default;
                bool isSameSource = run.SourceKey == source;
                if (!_found.Contains(run.Number) && (isSameSource || IsInFolder(tables.Labels.NameOf(job.Id))))
                {
                    _found.Add(run.Number);
                    int priority = FirstPriorityOf(job, run.SettingsHash);
                    string hash = HashFunction.NameOf(job.Function);
                    runs.Add((run.Number, new EarlierRun($"{job.Iterations}", hash, priority, job.HasProof, isSameSource)));
                }
            }

            return (runs, next);
        }

        private bool IsInFolder(string name) => prefixes.Any(prefix => name.StartsWith(prefix, StringComparison.Ordinal));
    }
}
