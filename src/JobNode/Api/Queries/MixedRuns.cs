using JobNode.Jobs;
using JobNode.Jobs.Batches;

namespace JobNode.Api.Queries;

/// <summary>The field "mixed" of <c>GET /results</c>.</summary>
internal static class MixedRuns
{
    /// <summary>Bounds the clients and the runs that are read, to about a millisecond.</summary>
    private const int MaxRead = 5_000;

    /// <summary>Whether a client has listed jobs of several runs that are no longer sending.</summary>
    public static bool Exist(JobTables tables, UInt128 batch, string? client)
    {
        if (tables.Runs.TotalsOf(batch, client) is not { Count: > 1 } || tables.Batches.Find(batch) is not { } found)
        {
            return false;
        }

        IEnumerable<string> clients =
            client is null ? found.Parts.Keys.Take(MaxRead).Select(number => tables.Clients[number].Name) : [client];
        HashSet<ClientRuns> seen = [];
        return clients.Select(name => tables.Runs.OfClient(batch, name))
            .OfType<ClientRuns>()
            .SelectMany(runs => runs.Standing.Values)
            .Take(MaxRead)
            .Select(slot => tables.Runs[slot])
            .Where(run => run is { IsSuperseded: false, HasSender: false, Jobs.Retained: > 0 })
            .Any(run => !seen.Add(run.ClientRuns));
    }
}
