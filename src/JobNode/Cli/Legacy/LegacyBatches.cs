// Needed for nodes of version 0.13 or older, which say less about a batch.
using JobNode.Api;
using JobNode.Cli.Queues;

namespace JobNode.Cli.Legacy;

/// <summary>Derives the fields that an old node leaves out.</summary>
internal static class LegacyBatches
{
    /// <summary>Nodes before 0.12 report only the counts.</summary>
    public static string StateOf(BatchView batch) => batch.Pending > 0
        ? batch.Paused == batch.Pending ? "paused" : "running"
        : Batches.DoneOf(batch) > 0 ? "done" : "cancelled";

    /// <summary>Nodes before 0.12 name at most one client.</summary>
    public static IReadOnlyList<string> OwnersOf(BatchView batch) => batch.Client is null ? [] : [batch.Client];

    /// <summary>Nodes before 0.14 do not say with a list how many of its jobs have expired.</summary>
    public static async Task<long> CountExpiredAsync(ResultPage last, long listed, Func<Task<BatchView>> readBatch) =>
        last.Senders is null ? (await readBatch()).Total - listed : last.Expired;
}
