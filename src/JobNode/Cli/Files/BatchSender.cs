using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Sending;
using JobNode.Hashing;

namespace JobNode.Cli.Files;

/// <summary>Keeps a batch from being done while a run sends its files. Unless it finishes, the batch stays incomplete.</summary>
internal sealed class BatchSender : IAsyncDisposable
{
    private readonly ApiClient _api;
    private readonly string _batch;
    private readonly InputSource _source;
    private readonly string? _otherMatches;
    private readonly SenderLease _lease;

    private BatchSender(ApiClient api, string batch, InputSource source, string? otherMatches, string? run)
    {
        _api = api;
        _batch = batch;
        _source = source;
        _otherMatches = otherMatches;
        RunQuery = run is null ? "" : $"&run={Uri.EscapeDataString(run)}";
        _lease = new SenderLease(api.Connection, Path);
    }

    /// <summary>The parameter for the run's other requests. It is empty if the cluster is too old for runs.</summary>
    public string RunQuery { get; }

    /// <summary>A hash of the host name, by which a cluster without tokens recognizes this machine at a new address.</summary>
    private static string Machine => $"{(uint)TextKey.Of(Environment.MachineName.ToLowerInvariant()):x8}";

    private string Path => SenderLease.PathOf(_batch, _source.Name) + RunQuery;

    /// <returns>Null if the jobs have no batch.</returns>
    /// <exception cref="CliException">The cluster is too old for --replace.</exception>
    public static async Task<BatchSender?> BeginAsync(
        ParseResult parsed, ApiClient api, JobOptions options, InputFiles inputs, CancellationToken cancellation)
    {
        if (options.Batch is not { } batch)
        {
            return null;
        }

        string? otherMatches = inputs.DistinctFiles == 1 ? inputs.Source.FindOtherMatches() : null;
        string sender =
            $"{SenderLease.PathOf(batch, inputs.Source.Name)}&files={inputs.DistinctFiles}&lease={SenderLease.Duration}";
        RunView begun = await BeginAsync(sender, options, PostAsync);
        parsed.WriteNotices(begun.Warning is null ? [] : [begun.Warning]);
        return new BatchSender(api, batch, inputs.Source, otherMatches, begun.Run);

        async Task<RunView> PostAsync(string path)
        {
            string json = await parsed.RetryAsync(() => api.SendAsync(HttpMethod.Post, path, cancellation), cancellation);
            return Responses.Parse(json, ApiJson.Default.RunView);
        }
    }

    /// <exception cref="JobNodeException">The request failed, or the run's part of the batch is not complete.</exception>
    public async Task<RunView> FinishAsync(CancellationToken cancellation)
    {
        // Up to 0.17, a wildcard's sender was named after its arguments.
        if (_source.ListName != _source.Name)
        {
            await _api.SendAsync(HttpMethod.Delete, SenderLease.PathOf(_batch, _source.ListName), cancellation);
        }

        string response = await _api.SendAsync(HttpMethod.Delete, Path, cancellation, preference: _otherMatches);
        _lease.HasFinished = true;
        return Responses.Parse(response, ApiJson.Default.RunView);
    }

    public ValueTask DisposeAsync() => _lease.DisposeAsync();

    /// <summary>Begins a run, or the nearest thing to it that an older cluster offers.</summary>
    private static async Task<RunView> BeginAsync(string sender, JobOptions options, Func<string, Task<RunView>> postAsync)
    {
        string run = $"{sender}&run={ApiClient.NewKey()}&machine={Machine}";
        if (options.Replaces)
        {
            string ownKeys = options.Key is null ? "false" : "true";
            RunView? replacing = await TryPostAsync($"{run}&replace=true&ownKeys={ownKeys}");
            return replacing ?? throw new CliException(
                "--replace needs jobnode 0.22 on every voter and on the node that you ask. Nothing was sent. Upgrade the "
                + "cluster, or use a new batch.");
        }

        if (options.Key is not null)
        {
            RunView? withOwnKeys = await TryPostAsync($"{run}&ownKeys=true");
            if (withOwnKeys is not null)
            {
                return withOwnKeys;
            }

            // Up to 0.21, only a job without a run is safe from being superseded.
            return await postAsync(sender);
        }

        if (options.IsAgain)
        {
            RunView? again = await TryPostAsync($"{run}&ownKeys=false");
            if (again is not null)
            {
                return again;
            }
        }

        RunView? ordinary = await TryPostAsync(run);
        if (ordinary is not null)
        {
            return ordinary;
        }

        RunView withoutRun = await postAsync(sender);
        return withoutRun with
        {
            Warning = "until every node runs jobnode 0.18, a batch keeps listing files that were deleted or have changed.",
        };

        // Returns null if the cluster is too old for the request.
        async Task<RunView?> TryPostAsync(string path)
        {
            try
            {
                return await postAsync(path);
            }
            catch (JobNodeException error) when (error is { Problem: not null, Kind: "parameter-invalid" or "node-outdated" })
            {
                return null;
            }
        }
    }
}
