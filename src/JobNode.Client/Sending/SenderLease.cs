using JobNode.Client.Http;
using JobNode.Client.Runtime;

namespace JobNode.Client.Sending;

/// <summary>Keeps a batch from being done while its jobs are sent. Unless the sender finishes, the batch is incomplete.</summary>
internal sealed class SenderLease : IAsyncDisposable
{
    /// <summary>The parameter <c>lease</c> of the request that announces the sender.</summary>
    public const string Duration = "10s";

    private static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(2);

    /// <summary>It is short, so that a frozen node is left before the lease runs out, and Ctrl-C does not wait long.</summary>
    private static readonly TimeSpan HeartbeatTimeout = TimeSpan.FromSeconds(3);

    private readonly Connection _connection;
    private readonly string _path;
    private readonly CancellationTokenSource _ended = new();
    private readonly Task _heartbeats;

    /// <param name="connection">The cluster.</param>
    /// <param name="path">Identifies a sender that has been announced.</param>
    public SenderLease(Connection connection, string path)
    {
        _connection = connection;
        _path = path;
        _heartbeats = SendHeartbeatsAsync();
    }

    /// <summary>Set this once the cluster has removed the sender. Otherwise, disposing reports that it has stopped.</summary>
    public bool HasFinished { get; set; }

    public static string PathOf(string batch, string source) =>
        $"/senders?batch={Uri.EscapeDataString(batch)}&source={Uri.EscapeDataString(source)}";

    public async ValueTask DisposeAsync()
    {
        await _ended.CancelAsync().ConfigureAwait(false);
        await _heartbeats.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ended.Dispose();
        if (!HasFinished)
        {
            await TryRenewAsync(lease: "0", CancellationToken.None).ConfigureAwait(false);
        }
    }

    private async Task SendHeartbeatsAsync()
    {
        while (true)
        {
            await Task.Delay(HeartbeatInterval, _connection.Time, _ended.Token).ConfigureAwait(false);
            await TryRenewAsync(Duration, _ended.Token).ConfigureAwait(false);
        }
    }

    /// <summary>A lost renewal is harmless: at worst, the batch is reported as incomplete until the next one.</summary>
    private async Task TryRenewAsync(string lease, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(HeartbeatTimeout, _connection.Time, cancellation);
        Uri node = _connection.Nodes.Current;
        Task renewal =
            _connection.SendAsync(new Request(HttpMethod.Put, $"{_path}&lease={lease}"), Responses.ReadTextAsync, timeout.Token);
        await renewal.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (renewal.IsCanceled && !cancellation.IsCancellationRequested)
        {
            _connection.Nodes.FailOver(node);
        }
    }
}
