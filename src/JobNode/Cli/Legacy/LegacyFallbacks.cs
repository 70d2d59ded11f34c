// Needed for clusters with a node of version 0.13 or older.
using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;

namespace JobNode.Cli.Legacy;

/// <summary>Each method awaits a request, and does its work by other means if a node is too old for it.</summary>
internal static class LegacyFallbacks
{
    /// <summary>For a request that a command can do without.</summary>
    public static async Task<T?> OrNullAsync<T>(this Task<T> request)
        where T : class
    {
        try
        {
            return await request;
        }
        catch (CliException failure) when (failure.NeedsUpgrade)
        {
            return null;
        }
    }

    /// <summary>Nodes before 0.12 only list all batches, and not by client.</summary>
    public static async Task<BatchView> OrFindInListAsync(
        this Task<BatchView> read, ApiClient client, JobSelection selection, CancellationToken cancellation) =>
        await read.OrNullAsync() ?? await Batches.FindInListAsync(client, selection, query: "", cancellation);

    /// <summary>Nodes before 0.14 list results only as jobs, which have the same order and fields.</summary>
    public static async Task<ResultPage> OrListJobsAsync(
        this Task<ResultPage> read, ApiClient client, JobSelection selection, string query, CancellationToken cancellation) =>
        await read.OrNullAsync()
        ?? await client.GetAsync($"/jobs{query}", ApiJson.Default.ResultPage, cancellation, selection.PrefersOwnJobs);

    /// <summary>Nodes before 0.12 cancel a whole batch only by its own route.</summary>
    public static async Task OrDeleteBatchAsync(
        this Task change,
        string verb,
        JobSelection selection,
        ParseResult parsed,
        ApiClient client,
        CancellationToken cancellation)
    {
        try
        {
            await change;
        }
        catch (CliException failure) when (failure.IsUnsupported && verb == "cancel"
            && selection is { IsAllClients: true, Batch: { } batch, Search: null, State: null })
        {
            await client.ChangeAsync(
                parsed, HttpMethod.Delete, $"/batches/{Uri.EscapeDataString(batch)}", cancellation, ApiClient.NewKey());
        }
    }

    /// <summary>Before 0.12, a pull cannot name a client. Unless a flag named it, the pull is repeated without.</summary>
    public static async Task<string> OrPullUnscopedAsync(
        this Task<string> pull, ParseResult parsed, JobScope scope, Func<Task<string>> repeat)
    {
        try
        {
            return await pull;
        }
        catch (CliException failure) when (failure.NeedsUpgrade && scope.Selection.MayHideOthers)
        {
            scope.Release();
            parsed.WriteNotice("this command covers the jobs of all clients as long as a node is too old to tell them apart.");
            return await repeat();
        }
    }
}
