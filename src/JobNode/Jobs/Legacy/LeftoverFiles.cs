// Needed for files that clients up to 0.17 sent, or any client to a cluster up to 0.17.
using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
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
        var page = new Leftovers { Run = finished.Key };
        UInt128 batch = finished.BatchKey.ToUInt128();
        if (tables.Labels.Runs.Records.Find(finished.Key.ToUInt128()) is not (>= 0 and int run)
            || tables.Clients.Find(finished.Client) is not { } client
            || tables.Labels.ListingsOf(batch, client.Name).ToArray() is not [var part]
            || part.All.Source != finished.SourceKey
            || part.Retained == tables.Labels.Runs[run].Jobs.Retained)
        {
            return (page, null);
        }

        (List<JobRecord> jobs, PageCursor? next) =
            new JobPages(tables, new JobFilter(Batches: [batch], Clients: [client.Number])).Read(Limits.MaxJobsPerCommand, from);
        page.Jobs.Add(jobs
            .Where(job => tables.Labels.RunOf(job.Id) < 0
                && (job.State == JobState.Cancelled || Run.SettingsOf(job) == finished.Settings))
            .Select(job => job.Id.ToBytes()));
        return (page, next);
    }

    /// <summary>Gives the jobs a run of their own, which is superseded from the start.</summary>
    /// <returns>The number of jobs changed.</returns>
    public static Outcome Supersede(JobTables tables, Leftovers command)
    {
        Invariant.That(command.Jobs.Count <= Limits.MaxJobsPerCommand, "leftovers are within their limit");
        (Labels labels, Runs runs, var outcome) = (tables.Labels, tables.Labels.Runs, new Outcome());
        if (runs.Records.Find(command.Run.ToUInt128()) is not (>= 0 and int finished))
        {
            return outcome;
        }

        RunPart part = runs[finished].Part;
        int run = -1;
        foreach (ByteString id in command.Jobs)
        {
            if (tables.Jobs.Find(JobId.From(id)) is { } job && labels.RunOf(job.Id) < 0
                && labels.BatchOf(job.Id) == part.Batch && !tables.Clients.IsForeign(job, part.Client))
            {
                run = run >= 0 ? run : runs.Add(new RunState
                {
                    Key = (part.Key + ++runs.LastNumber).ToBytes(),
                    Number = runs.LastNumber,
                    BatchKey = part.Batch.ToBytes(),
                    Client = part.Client,
                    IsFinished = true,
                    IsSuperseded = true,
                });
                labels.Relist(job, labels.NameOf(job.Id), run);
                outcome.Changed++;
            }
        }

        return outcome;
    }
}
