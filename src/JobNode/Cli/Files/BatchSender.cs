using JobNode.Cli.Http;
using JobNode.Runtime;

namespace JobNode.Cli.Files;

/// <summary>Keeps a batch from being done while its files are sent. Unless it finishes, it leaves the batch incomplete.</summary>
internal sealed class BatchSender : IAsyncDisposable
{
    private const string Lease = "10s";
    private static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(2);

    /// <summary>Short, so that a frozen node is left before the lease runs out, and Ctrl-C does not wait long.</summary>
    private static readonly TimeSpan HeartbeatTimeout = TimeSpan.FromSeconds(3);

    private readonly ApiClient _client;
    private readonly string _path;
    private readonly CancellationTokenSource _ended = new();
    private readonly Task _heartbeats;
    private bool _hasFinished;

    private BatchSender(ApiClient client, string path)
    {
        (_client, _path) = (client, path);
        _heartbeats = SendHeartbeatsAsync();
    }

    public static async Task<BatchSender> BeginAsync(
        ApiClient client, string batch, InputFiles inputs, CancellationToken cancellation)
    {
        string path = $"/senders?batch={Uri.EscapeDataString(batch)}&source={Uri.EscapeDataString(inputs.Source)}";
        await client.SendAsync(HttpMethod.Post, $"{path}&files={inputs.Files.Count}&lease={Lease}", cancellation);
        return new BatchSender(client, path);
    }

    public async Task FinishAsync(CancellationToken cancellation)
    {
        await _client.SendAsync(HttpMethod.Delete, _path, cancellation);
        _hasFinished = true;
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
        Task renewal = _client.SendAsync(HttpMethod.Put, $"{_path}&lease={lease}", timeout.Token);
        await renewal.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (renewal.IsCanceled && !cancellation.IsCancellationRequested)
        {
            _client.FailOver();
        }
    }
}
