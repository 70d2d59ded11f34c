using JobNode.Jobs.Batches;
using JobNode.Protocol;

namespace JobNode.Jobs.Queries;

/// <summary>
/// Finds lists that mix runs of the same files, for a notice. Two runs of a client overlap if both have jobs in the list, and one
/// has the other's source, lies inside it, or took over one of its jobs.
/// </summary>
internal static class OverlappingRuns
{
    /// <summary>Only the newest runs are compared, which takes about a millisecond.</summary>
    private const int MaxCompared = 5_000;

    /// <summary>Counts the listed jobs of the runs that overlap with one.</summary>
    public static long CountJobs(JobTables tables, RunState run)
    {
        UInt128 key = run.Key.ToUInt128();
        UInt128 overlap = run.Overlap.ToUInt128();
        HashSet<ulong> outerSources = [run.SourceKey, .. run.Parents];
        return Listed(tables, run.BatchKey.ToUInt128(), [run.Client])
            .Where(other => other.Key != key)
            .Where(other => other.Key == overlap || other.Overlap == key
                || outerSources.Contains(other.SourceKey) || other.Parents.Contains(run.SourceKey))
            .Sum(other => (long)other.Jobs.Retained);
    }

    /// <summary>Whether any two runs overlap: in a client's part of a batch, or in anybody's if that is null.</summary>
    public static bool Exist(JobTables tables, UInt128 batch, string? client)
    {
        if (tables.Runs.TotalsOf(batch, client) is not { Count: > 1 } || tables.Batches.Find(batch) is not { } found)
        {
            return false;
        }

        IEnumerable<string> clients =
            client is null ? found.Parts.Keys.Take(MaxCompared).Select(number => tables.Clients[number].Name) : [client];
        Run[] runs = [.. Listed(tables, batch, clients)];
        HashSet<UInt128> keys = [.. runs.Select(run => run.Key)];
        HashSet<(ClientRuns, ulong)> sources = [.. runs.Select(run => (run.Owner, run.SourceKey))];
        if (sources.Count < runs.Length)
        {
            // Two runs of a client have the same source.
            return true;
        }

        return Array.Exists(runs, run => keys.Contains(run.Overlap) || IsInsideAnother(run));

        bool IsInsideAnother(Run run) => Array.Exists(run.Parents, parent => sources.Contains((run.Owner, parent)));
    }

    private static IEnumerable<Run> Listed(JobTables tables, UInt128 batch, IEnumerable<string> clients) => clients
        .Select(client => tables.Runs.OfClient(batch, client))
        .OfType<ClientRuns>()
        .SelectMany(owner => owner.Standing.Values)
        .Take(MaxCompared)
        .Select(slot => tables.Runs[slot])
        .Where(run => !run.IsSuperseded && run.Jobs.Retained > 0);
}
