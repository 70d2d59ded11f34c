using System.IO.Hashing;
using System.Runtime.InteropServices;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Api.Sending;

/// <summary>
/// Finds the earlier runs (attempts to send a source to a batch) whose jobs a finishing run must not supersede.
/// </summary>
/// <remarks>
/// <para>The same path on another machine is another folder. But a container gets a new host name each time, so a run that has
/// a file in common with this one counts as this machine's. So does a cancelled one, which has no result to lose.</para>
/// <para>Sending DIR/* again should replace the earlier list. But if DIR is an inbox, whose files are sent by name and then moved
/// away, each run should add to it. Shell expansion makes both look alike, but only the runs of the former have file names in
/// common. Comparing names visits every job, so the leader does it, a page at a time.</para>
/// </remarks>
internal static class UnrelatedRuns
{
    /// <summary>Finds the earlier runs of other machines, and those of a wildcard that have no name in common with it.</summary>
    public static List<Run> Find(ReplicatedJobs jobs, Sender sender)
    {
        UInt128 key = sender.Run.ToUInt128();
        (List<Run> unrelated, List<Run> ofOwnMachine) = jobs.Read(tables => FindCandidates(tables, key));
        var source = new SourcePath(sender.Source);
        if (source.IsWildcard && ofOwnMachine.Count > 0)
        {
            HashSet<ulong> related = FindRunsWithCommonName(jobs, sender, source);
            unrelated.AddRange(ofOwnMachine.Where(run => !related.Contains(run.Number)));
        }

        return unrelated;
    }

    private static HashSet<ulong> FindRunsWithCommonName(ReplicatedJobs jobs, Sender sender, SourcePath source)
    {
        UInt128 key = sender.Run.ToUInt128();
        HashSet<ulong> ownNames = [];
        List<(ulong Run, ulong Name)> otherNames = [];
        foreach (RunFile file in jobs.ReadPages<RunFile, PageCursor>((tables, from) => ReadFiles(tables, sender, from)))
        {
            ulong name = XxHash3.HashToUInt64(MemoryMarshal.AsBytes(source.RelativeName(file.Name)));
            if (file.RunKey == key)
            {
                ownNames.Add(name);
            }
            else
            {
                otherNames.Add((file.RunNumber, name));
            }
        }

        return [.. otherNames.Where(file => ownNames.Contains(file.Name)).Select(file => file.Run)];
    }

    /// <summary>Leaves out the runs that are known to share a file with this one, as in nearly every repeat.</summary>
    private static (List<Run> OfOtherMachines, List<Run> OfOwnMachine) FindCandidates(JobTables tables, UInt128 key)
    {
        if (!tables.Runs.TryFind(key, out RunSlot slot) || tables.Runs[slot].IsFinished)
        {
            return ([], []);
        }

        Run run = tables.Runs[slot];
        ILookup<bool, Run> byIsOther = tables.Runs.EarlierThan(run)
            .Where(older => older.Successor != run.Number && !HasFirstFileOf(older))
            .ToLookup(older => older.IsFromOtherMachineThan(run) && !older.IsCancelled);
        return ([.. byIsOther[true]], [.. byIsOther[false]]);

        // Whether the older run's first file now belongs to this run. It is looked up by key, which works even if all jobs of the
        // older run have expired, and their names with them.
        bool HasFirstFileOf(Run older) => tables.Jobs.FindByKey(older.FirstKey) is { } job && tables.Labels.RunOf(job.Id) == slot;
    }

    private static (IEnumerable<RunFile>, PageCursor?) ReadFiles(JobTables tables, Sender sender, PageCursor from)
    {
        var filter = new JobFilter(Batches: [sender.BatchKey.ToUInt128()], Clients: tables.Clients.NumbersOf(sender.Client));
        (List<JobRecord> page, PageCursor? next) = new JobPages(tables, filter).Read(Limits.MaxJobsPerCommand, from);
        List<RunFile> files = [];
        foreach (JobRecord job in page)
        {
            RunSlot slot = tables.Labels.RunOf(job.Id);
            if (slot.Exists)
            {
                files.Add(new RunFile(tables.Runs[slot].Key, tables.Runs[slot].Number, tables.Labels.NameOf(job.Id)));
            }
        }

        return (files, next);
    }

    private readonly record struct RunFile(UInt128 RunKey, ulong RunNumber, string Name);
}
