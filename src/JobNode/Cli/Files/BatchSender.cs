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
    private readonly string _path;
    private readonly string? _otherMatches;
    private readonly SenderLease _lease;

    private BatchSender(ApiClient api, string sender, string? otherMatches, string? run)
    {
        _api = api;
        _otherMatches = otherMatches;
        RunQuery = Request.Parameter("run", run);
        _path = sender + RunQuery;
        _lease = new SenderLease(api.Connection, _path);
    }

    /// <summary>The parameter for the run's other requests.</summary>
    public string RunQuery { get; }

    /// <summary>A hash of the host name, by which the cluster tells this machine's runs from others, at any address.</summary>
    private static string Machine => $"{(uint)TextKey.Of(Environment.MachineName.ToLowerInvariant()):x8}";

    /// <returns>Null if the jobs have no batch.</returns>
    public static async Task<BatchSender?> BeginAsync(
        ParseResult parsed, ApiClient api, JobOptions options, InputFiles inputs, CancellationToken cancellation)
    {
        if (options.Batch is not { } batch)
        {
            return null;
        }

        string? otherMatches = inputs.DistinctFiles == 1 ? inputs.Source.FindOtherMatches() : null;
        string sender = SenderLease.PathOf(batch, inputs.Source.Name);
        string path = $"{sender}&files={inputs.DistinctFiles}&lease={SenderLease.Duration}&run={ApiClient.NewKey()}"
            + $"&machine={Machine}&ownKeys={(options.Key is null ? "false" : "true")}{(options.Replaces ? "&replace=true" : "")}";
        string json = await parsed.RetryAsync(() => api.SendAsync(HttpMethod.Post, path, cancellation), cancellation);
        RunView begun = Responses.Parse(json, ApiJson.Default.RunView);
        parsed.WriteNotices(begun.Warning is null ? [] : [begun.Warning]);
        return new BatchSender(api, sender, otherMatches, begun.Run);
    }

    /// <exception cref="JobNodeException">The request failed, or the run's part of the batch is not complete.</exception>
    public async Task<RunView> FinishAsync(CancellationToken cancellation)
    {
        string response = await _api.SendAsync(HttpMethod.Delete, _path, cancellation, preference: _otherMatches);
        _lease.HasFinished = true;
        return Responses.Parse(response, ApiJson.Default.RunView);
    }

    public ValueTask DisposeAsync() => _lease.DisposeAsync();
}
