using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Settings.Text;

namespace JobNode.Api.Queries;

/// <summary>
/// No record says which nodes have worked on a job. So while a node is quarantined, every result that was completed before then
/// may be wrong, except that of a single iteration, which is only the digest of the data.
/// </summary>
internal static class SuspectResults
{
    private const int MaxNamedNodes = 3;

    /// <summary>Reads a list again, since a quarantine may have begun or ended after its first page.</summary>
    /// <param name="jobs">The state.</param>
    /// <param name="reader">Reads the list.</param>
    /// <param name="quarantines">At least one.</param>
    /// <param name="cancellation">Ends the scan of a long list.</param>
    /// <returns>The reason and its remedies, or null if no result is suspect.</returns>
    public static async Task<string?> DescribeAsync(
        ReplicatedJobs jobs, JobReader reader, Quarantine[] quarantines, CancellationToken cancellation)
    {
        long firstQuarantineMs = quarantines.Min(quarantine => quarantine.SinceMs);

        // A caller may have read a result that has expired since. It was completed no sooner than its job was sent.
        long oldestMs = jobs.Read(tables =>
            (reader.Ids ?? []).Where(id => tables.Jobs.Find(id) is null).Select(id => id.CreatedMs).Append(long.MaxValue).Min());
        PageCursor? next = reader.Start;
        while (next is { } from && oldestMs > firstQuarantineMs)
        {
            await Task.Yield();
            cancellation.ThrowIfCancellationRequested();
            (List<JobRecord> page, next) = jobs.ReadAfterOthers(tables => reader.Read(tables, Limits.MaxJobsPerCommand, from));
            oldestMs = page.Where(IsComputed).Select(job => job.FinishedMs).Append(oldestMs).Min();
        }

        string[] nodes = [.. quarantines.Where(quarantine => oldestMs <= quarantine.SinceMs).Select(each => each.Node)];
        return nodes.Length == 0 ? null : Describe(nodes);
    }

    private static bool IsComputed(JobRecord job) => job is { State: JobState.Completed or JobState.Pulled, Iterations: > 1 };

    private static string Describe(string[] nodes)
    {
        string names = HumanFormat.List(nodes, MaxNamedNodes);
        string subject = nodes.Length == 1 ? $"node {names} was" : $"the nodes {names} were";
        string release = nodes.Length == 1 ? $"'jobnode members release {names}'" : "'jobnode members release ID' for each";
        return $"It has results from before {subject} quarantined for miscalculating, so they may be wrong. Compute them again "
            + "under a new batch name, or with 'enqueue --again'; but a later run without that flag returns to the earlier "
            + "results. Or check the saved list with 'verify --check'. To accept them as they are, repair or stop the faulty "
            + $"machine, and run {release}.";
    }
}
