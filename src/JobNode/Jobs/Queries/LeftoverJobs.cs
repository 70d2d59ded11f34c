using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Queries;

/// <summary>Finds the jobs that a run's client has in its batch, and that belong to no run.</summary>
internal static class LeftoverJobs
{
    /// <summary>Reads a page of such jobs that match a condition.</summary>
    public static (Leftovers Page, PageCursor? Next) Find(
        JobTables tables, ByteString runKey, PageCursor from, Func<JobRecord, bool> matches)
    {
        var page = new Leftovers { Run = runKey };
        if (!tables.Runs.TryFind(runKey.ToUInt128(), out RunSlot slot))
        {
            return (page, null);
        }

        Run run = tables.Runs[slot];
        int listedJobs = tables.ListingsOf(run.Batch, run.Client).Sum(part => part.Retained);
        bool listsOnlyThisRun = listedJobs == run.Jobs.Retained && !run.IsSuperseded;
        if (listsOnlyThisRun)
        {
            return (page, null);
        }

        var filter = new JobFilter(Batches: [run.Batch], Clients: tables.Clients.NumbersOf(run.Client));
        (List<JobRecord> jobs, PageCursor? next) = new JobPages(tables, filter).Read(Limits.MaxJobsPerCommand, from);
        page.Jobs.Add(jobs.Where(job => !tables.Labels.RunOf(job.Id).Exists && matches(job)).Select(job => job.Id.ToBytes()));
        return (page, next);
    }
}
