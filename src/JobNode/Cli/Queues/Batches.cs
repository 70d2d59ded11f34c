using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Jobs.Text;
using JobNode.Platform;
using JobNode.Settings;

namespace JobNode.Cli.Queues;

/// <summary>Reads and describes one batch.</summary>
internal static class Batches
{
    private const string UnknownType = "/problems/batch-unknown";

    /// <summary>The name as the cluster stores it.</summary>
    public static string Normalize(string name) => UnicodeNfc.Compose(name.Trim());

    public static bool IsUnknown(CliException failure) => failure.Problem?.Type == UnknownType;

    /// <summary>Reads the selected clients' part of the selected batch.</summary>
    /// <exception cref="CliException">There is no such batch; the message suggests the nearest name.</exception>
    public static async Task<BatchView> ReadAsync(ApiClient client, JobSelection selection, CancellationToken cancellation)
    {
        string name = Normalize(selection.Batch!);
        string query = new JobSelection { Client = selection.Client }.AppendTo("");
        string path = $"/batches/{Uri.EscapeDataString(name)}{query}";

        // A URL cannot have . or .. as a path segment.
        return name is "." or ".."
            ? await FindInListAsync(client, selection, query, cancellation)
            : await client.GetAsync(path, ApiJson.Default.BatchView, cancellation, selection.PrefersOwnJobs);
    }

    /// <inheritdoc cref="ReadAsync"/>
    private static async Task<BatchView> FindInListAsync(
        ApiClient client, JobSelection selection, string query, CancellationToken cancellation)
    {
        string name = Normalize(selection.Batch!);

        // The preference hides a batch in which the caller has no jobs from the list, although not from a read by name.
        List<BatchView> batches = [];
        foreach (bool ownJobs in (bool[])[selection.PrefersOwnJobs, false])
        {
            batches = await client.GetAsync($"/batches{query}", ApiJson.Default.ListBatchView, cancellation, ownJobs);
            if (batches.Find(batch => batch.Name == name) is { } found)
            {
                return found;
            }
        }

        string detail = $"there is no batch {name}."
            + (Spelling.FindNearest(name, batches.Select(batch => batch.Name)) is { } near ? $" Did you mean {near}?" : "");
        throw new CliException(detail) { Problem = new ProblemView(UnknownType, "", 404, detail, client.Node) };
    }

    /// <summary>The number of jobs that were computed, whatever became of their results.</summary>
    public static long DoneOf(BatchView batch) => batch.Completed + batch.Pulled + batch.Expired;

    /// <summary>Says of each sender that more is coming, or that it has stopped. The last sentence says what to do.</summary>
    public static IEnumerable<string> DescribeSenders(IReadOnlyList<SenderView>? senders, string batch, JobSelection selection)
    {
        foreach (SenderView sender in senders ?? [])
        {
            yield return $"{sender.Client} {(sender.Stopped ? "stopped before it had sent all of" : "is still sending")} "
                + $"{sender.Source}{(sender.Files > 0 ? $" ({HumanFormat.Count(sender.Files, "file")})" : "")}.";
        }

        if (senders?.Any(sender => sender.Stopped) == true)
        {
            yield return "To finish the batch, repeat the enqueue command, or send the folder from the page again. To accept it "
                + $"as it is, run: jobnode batches --close {Shell.Quote(batch)}{selection.Connection}";
        }
    }

    /// <summary>A line with the batch's progress. Scripts parse it, so its words stay for them, and new counts go last.</summary>
    public static string Describe(BatchView batch, bool isForScript = false) =>
        $"{batch.Name}: {HumanFormat.Percent(batch.Progress)}, {DoneOf(batch)} of {HumanFormat.Count(batch.Total, "job")} "
        + $"{(isForScript ? "done" : "completed")}, {batch.Completed} to pull, "
        + $"{batch.Pending} {(isForScript ? "to do" : "pending")}, {batch.Cancelled} cancelled"
        + (batch.Paused > 0 ? $", {batch.Paused} paused" : "")
        + (batch.Expired > 0 ? $", {batch.Expired} expired" : "")
        + (batch.EtaSeconds is { } left ? $", {HumanFormat.Estimate(left)} left" : "");
}
