using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Runtime;

namespace JobNode.Cli.Files;

/// <summary>Keeps a batch from being done while a run sends its files. Unless it finishes, the batch stays incomplete.</summary>
internal sealed class BatchSender : IAsyncDisposable
{
    private const string Lease = "10s";
    private static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(2);

    /// <summary>Short, so that a frozen node is left before the lease runs out, and Ctrl-C does not wait long.</summary>
    private static readonly TimeSpan HeartbeatTimeout = TimeSpan.FromSeconds(3);

    private readonly ApiClient _client;
    private readonly string _batch;
    private readonly InputSource _source;
    private readonly CancellationTokenSource _ended = new();
    private readonly Task _heartbeats;
    private bool _hasFinished;

    private BatchSender(ApiClient client, string batch, InputSource source, string? run)
    {
        _client = client;
        _batch = batch;
        _source = source;
        RunQuery = run is null ? "" : $"&run={Uri.EscapeDataString(run)}";
        _heartbeats = SendHeartbeatsAsync();
    }

    /// <summary>The parameter for the run's other requests. Empty if the cluster is too old for runs.</summary>
    public string RunQuery { get; }

    /// <summary>A hash of the host name, by which a cluster without tokens recognizes this machine at a new address.</summary>
    private static string Machine => $"{(uint)TextKey.Of(Environment.MachineName.ToLowerInvariant()):x8}";

    private string Path => PathOf(_batch, _source.Name) + RunQuery;

    /// <returns>Null if the jobs have no batch.</returns>
    /// <exception cref="CliException">The request failed, or the cluster is too old for --replace.</exception>
    public static async Task<BatchSender?> BeginAsync(
        ParseResult parsed, ApiClient client, JobOptions options, InputFiles inputs, CancellationToken cancellation)
    {
        if (options.Batch is not { } batch)
        {
            return null;
        }

        string sender = $"{PathOf(batch, inputs.Source.Name)}&files={inputs.DistinctFiles}&lease={Lease}";
        RunView begun = await BeginAsync(sender, options, async path => ApiClient.Deserialize(
            await parsed.RetryAsync(() => client.SendAsync(HttpMethod.Post, path, cancellation), cancellation),
            ApiJson.Default.RunView));
        parsed.WriteNotices(begun.Warning is null ? [] : [begun.Warning]);
        return new BatchSender(client, batch, inputs.Source, begun.Run);
    }

    /// <exception cref="CliException">The request failed, or the run's part of the batch is not complete.</exception>
    public async Task<RunView> FinishAsync(CancellationToken cancellation)
    {
        // Up to 0.17, a wildcard's sender was named after its arguments.
        if (_source.ListName != _source.Name)
        {
            await _client.SendAsync(HttpMethod.Delete, PathOf(_batch, _source.ListName), cancellation);
        }

        string response = await _client.SendAsync(HttpMethod.Delete, Path, cancellation);
        _hasFinished = true;
        return ApiClient.Deserialize(response, ApiJson.Default.RunView);
    }

    public async ValueTask DisposeAsync()
    {
        await _ended.CancelAsync();
        await _heartbeats.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ended.Dispose();
        if (!_hasFinished)
        {
            await TryRenewAsync(lease: "0", CancellationToken.None);
        }
    }

    /// <summary>Begins a run, or the nearest thing to it that an older cluster offers.</summary>
    private static async Task<RunView> BeginAsync(string sender, JobOptions options, Func<string, Task<RunView>> postAsync)
    {
        string run = $"{sender}&run={ApiClient.NewKey()}&machine={Machine}";
        if (options.Replaces)
        {
            return await TryPostAsync($"{run}&replace=true&ownKeys={(options.Key is null ? "false" : "true")}")
                ?? throw new CliException(
                    "--replace needs jobnode 0.22 on every voter and on the node that you ask. Nothing was sent. Upgrade the "
                    + "cluster, or use a new batch.");
        }

        if (options.Key is not null)
        {
            // Up to 0.21, only a job without a run is safe from being superseded.
            return await TryPostAsync($"{run}&ownKeys=true") ?? await postAsync(sender);
        }

        if (options.IsAgain && await TryPostAsync($"{run}&ownKeys=false") is { } again)
        {
            return again;
        }

        return await TryPostAsync(run) ?? (await postAsync(sender) with
        {
            Warning = "until every node runs jobnode 0.18, a batch keeps listing files that were deleted or have changed.",
        });

        async Task<RunView?> TryPostAsync(string path)
        {
            try
            {
                return await postAsync(path);
            }
            catch (CliException error) when (error.Problem?.Type is "/problems/parameter-invalid" or "/problems/node-outdated")
            {
                return null;
            }
        }
    }

    private static string PathOf(string batch, string source) =>
        $"/senders?batch={Uri.EscapeDataString(batch)}&source={Uri.EscapeDataString(source)}";

    private async Task SendHeartbeatsAsync()
    {
        while (true)
        {
            await Task.Delay(HeartbeatInterval, _client.Time, _ended.Token);
            await TryRenewAsync(Lease, _ended.Token);
        }
    }

    /// <summary>A lost renewal is harmless: at worst, the batch is reported as incomplete until the next one.</summary>
    private async Task TryRenewAsync(string lease, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(HeartbeatTimeout, _client.Time, cancellation);
        Task renewal = _client.SendAsync(HttpMethod.Put, $"{Path}&lease={lease}", timeout.Token);
        await renewal.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (renewal.IsCanceled && !cancellation.IsCancellationRequested)
        {
            _client.FailOver();
        }
    }
}
