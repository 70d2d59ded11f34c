// Needed for files that clients up to 0.17 sent, or any client to a cluster up to 0.17.
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// Such files belong to no run. If their client has sent only one source to the batch, they must be from that. The leader then
/// finds those that a finished run of the source has not taken over, and logs them a page at a time.
/// </summary>
internal static class LeftoverFiles
{
    /// <summary>Reads a page of the jobs that a finished run should supersede.</summary>
    public static (Leftovers Page, PageCursor? Next) Find(JobTables tables, RunState finished, PageCursor from)
    {
        Listing[] parts = [.. tables.ListingsOf(finished.BatchKey.ToUInt128(), finished.Client)];
        bool isOnlySource = parts.Length == 1 && parts[0].All.Source == finished.SourceKey;
        if (!isOnlySource || finished.Sent == 0)
        {
            return (new Leftovers { Run = finished.Key }, null);
        }

        return LeftoverJobs.Find(
            tables, finished.Key, from, job => job.State == JobState.Cancelled || Run.HashSettings(job) == finished.Settings);
    }
}
