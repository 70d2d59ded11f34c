// Needed for clients up to 0.25 that read GET /results.
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Jobs.Batches;

namespace JobNode.Api.Legacy;

/// <summary>What such clients read in place of the fields "complete" and "lastRun".</summary>
internal static class OldReaders
{
    /// <summary>Bounds the clients and the runs that are read, to about a millisecond.</summary>
    private const int MaxRead = 5_000;

    /// <summary>The field "mixed": whether a client has listed jobs of several runs that are no longer sending.</summary>
    public static bool IsMixed(JobTables tables, UInt128 batch, string? client)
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

    /// <summary>
    /// Clients up to 0.17 take a list without senders or missing results for complete. A list that changed between two pages
    /// therefore names a sender, which makes them fail instead of printing some files twice. They print it as "CLIENT is still
    /// sending SOURCE".
    /// </summary>
    public static SenderView PlaceholderSender(string? client) =>
        new(client ?? "a client", "files, which changed the list while it was read", Files: 0, Stopped: false);
}
