using System.Runtime.CompilerServices;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Jobs.Text;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Queues;

/// <summary>Reads and describes batches.</summary>
internal static class Batches
{
    public const string UnknownKind = "batch-unknown";

    /// <summary>The name as the cluster stores it.</summary>
    public static string Normalize(string name) => UnicodeNfc.Compose(name.Trim());

    /// <summary>Reads the selected clients' part of the selected batch.</summary>
    /// <exception cref="JobNodeException">There is no such batch; the message suggests the nearest name.</exception>
    public static async Task<BatchView> ReadAsync(ApiClient api, JobSelection selection, CancellationToken cancellation)
    {
        string name = Normalize(selection.Batch!);

        // A URL cannot have . or .. as a path segment.
        if (name is "." or "..")
        {
            return await FindInListAsync(api, selection, cancellation);
        }

        string path = new JobSelection { Client = selection.Client }.AppendTo($"/batches/{Routes.Segment(name)}");
        return await api.GetAsync(path, ApiJson.Default.BatchView, cancellation, selection.PrefersOwnJobs);
    }

    /// <summary>Reads the selected clients' batches, in no particular order.</summary>
    public static async IAsyncEnumerable<BatchView> ListAsync(
        ApiClient api, JobSelection selection, [EnumeratorCancellation] CancellationToken cancellation)
    {
        string path = selection.AppendTo("/batches?limit=1000");
        string? cursor = null;
        do
        {
            string next = path + Request.Parameter("cursor", cursor);
            BatchPage page = await api.RetryOverloadAsync(
                () => api.GetAsync(next, ApiJson.Default.BatchPage, cancellation, selection.PrefersOwnJobs), cancellation);
            foreach (BatchView batch in page.Batches)
            {
                yield return batch;
            }

            cursor = page.NextCursor;
        }
        while (cursor is not null);
    }

    /// <summary>The number of jobs that were computed, whatever became of their results.</summary>
    public static long DoneOf(BatchView batch) => batch.Completed + batch.Pulled + batch.Expired;

    /// <summary>Says of each sender that more is coming, or that it has stopped. The last sentence says what to do.</summary>
    public static IEnumerable<string> DescribeSenders(IReadOnlyList<SenderView>? senders, string batch, JobSelection selection)
    {
        foreach (SenderView sender in senders ?? [])
        {
            string activity = sender.Stopped ? "stopped before it had sent all of" : "is still sending";
            string files = sender.Files > 0 ? $" ({HumanFormat.Count(sender.Files, "file")})" : "";
            yield return $"{sender.Client} {activity} {sender.Source}{files}.";
        }

        if (senders?.Any(sender => sender.Stopped) == true)
        {
            yield return "To finish the batch, send the same files again, with --exclude for any that cannot be read. To "
                + $"accept it as it is, run: jobnode batches {Shell.Flag("--close", batch)}{selection.Connection}";
        }
    }

    /// <summary>Returns a line with the batch's progress.</summary>
    /// <remarks>Scripts parse the line, so they get the words that they rely on, and new counts go last.</remarks>
    public static string Describe(BatchView batch, bool isForScript = false)
    {
        string completedWord = isForScript ? "done" : "completed";
        string pendingWord = isForScript ? "to do" : "pending";
        List<string> parts =
        [
            ChainProgress.Abbreviate(batch),
            $"{DoneOf(batch)} of {HumanFormat.Count(batch.Total, "job")} {completedWord}",
            $"{batch.Completed} to pull",
            $"{batch.Pending} {pendingWord}",
            $"{batch.Cancelled} cancelled",
        ];
        if (batch.Paused > 0)
        {
            parts.Add($"{batch.Paused} paused");
        }

        if (batch.Expired > 0)
        {
            parts.Add($"{batch.Expired} expired");
        }

        if (batch.Superseded > 0)
        {
            parts.Add($"{batch.Superseded} superseded");
        }

        if (batch.EtaSeconds is { } left)
        {
            parts.Add($"{HumanFormat.Estimate(left)} left");
        }

        return $"{batch.Name}: {string.Join(", ", parts)}";
    }

    /// <inheritdoc cref="ReadAsync"/>
    private static async Task<BatchView> FindInListAsync(ApiClient api, JobSelection selection, CancellationToken cancellation)
    {
        string name = Normalize(selection.Batch!);

        // With "Prefer: own-jobs", the list hides a batch in which the caller has no jobs. A read by name would find it.
        foreach (bool isAllClients in (bool[])[selection.IsAllClients, true])
        {
            var search = new JobSelection { Search = name, Client = selection.Client, IsAllClients = isAllClients };
            BatchView? found =
                await ListAsync(api, search, cancellation).FirstOrDefaultAsync(each => each.Name == name, cancellation);
            if (found is not null)
            {
                return found;
            }
        }

        throw new JobNodeException(UnknownKind, $"there is no batch {name}.");
    }
}
