using JobNode.Api.Parsing;
using JobNode.Raft.Applying;
using JobNode.Settings.Text;

namespace JobNode.Api.Queries;

/// <summary>Finds the batch or client that a mistyped name meant. Names are compared outside the state lock.</summary>
internal static class NearestNames
{
    /// <summary>
    /// How many names are compared, which limits a search to roughly ten milliseconds. If there are more, the nearest may be
    /// missed.
    /// </summary>
    private const int MaxCandidates = 10_000;

    /// <summary>Says that a batch does not exist, and suggests the nearest one, among a client's if that is given.</summary>
    public static string DescribeUnknownBatch(ReplicatedJobs jobs, string name, string? client)
    {
        string problem = $"There is no batch named \"{Query.Excerpt(name)}\"";
        string? nearest = Spelling.FindNearest(name, ReadBatchNames(jobs, client).Take(MaxCandidates));
        return nearest is null ? $"{problem}." : $"{problem}; did you mean \"{nearest}\"?";
    }

    public static string? FindClient(ReplicatedJobs jobs, string name) =>
        Spelling.FindNearest(name, jobs.ReadClients((_, account) => account.Name).Take(MaxCandidates));

    private static IEnumerable<string> ReadBatchNames(ReplicatedJobs jobs, string? client) =>
        jobs.ReadPages<string, UInt128>((tables, first) =>
        {
            (UInt128[] keys, UInt128? next) = tables.ReadBatchKeys(client, first, BatchViews.BatchesPerRead);
            return (keys.Select(tables.Batches.NameOf).Where(name => name.Length > 0), next);
        });
}
