using System.Text.Json.Serialization.Metadata;

namespace JobNode.Client.Http;

/// <summary>The library's requests: each is retried until the retry timeout, and goes to a cluster that is new enough.</summary>
/// <param name="connection">Sends the requests.</param>
/// <param name="retryTimeout">Null for none.</param>
internal sealed class RetryingConnection(Connection connection, TimeSpan? retryTimeout)
{
    /// <summary>Nodes come and go, so a long-lived client asks for them again.</summary>
    private static readonly TimeSpan DiscoveryInterval = TimeSpan.FromMinutes(1);

    /// <summary>A new cluster may not know all of its nodes yet.</summary>
    private static readonly TimeSpan DiscoveryIntervalWithOneNode = TimeSpan.FromSeconds(1);

    /// <summary>A timestamp, or 0 before the first discovery.</summary>
    private long _discoveredAt;

    public Connection Connection => connection;

    public static string NewKey() => $"dotnet-{Guid.NewGuid():N}";

    public async Task<T> GetAsync<T>(string path, JsonTypeInfo<T> type, CancellationToken cancellation) =>
        Responses.Parse(await SendAsync(Request.Get(path), cancellation).ConfigureAwait(false), type);

    /// <summary>Sends an idempotent request, and returns the text of its response.</summary>
    public Task<string> SendAsync(Request request, CancellationToken cancellation) =>
        RunAsync(() => connection.SendAsync(request, Responses.ReadTextAsync, cancellation), cancellation);

    /// <summary>Runs an idempotent operation on <see cref="Connection"/>.</summary>
    public Task<T> RunAsync<T>(Func<Task<T>> operation, CancellationToken cancellation) => RetryAsync(
        async () =>
        {
            await DiscoverIfDueAsync(cancellation).ConfigureAwait(false);
            return await operation().ConfigureAwait(false);
        },
        cancellation);

    /// <summary>Like <see cref="RunAsync"/>, but also for a cluster that is too old.</summary>
    public Task<T> RetryAsync<T>(Func<Task<T>> operation, CancellationToken cancellation) =>
        new RequestRetries(connection.Time) { Timeout = retryTimeout, OnOutage = WarnIfNeverReached }
            .RunAsync(operation, cancellation);

    /// <summary>A wrong address would otherwise look like a hang until the retry timeout.</summary>
    private void WarnIfNeverReached(JobNodeException failure)
    {
        if (Volatile.Read(ref _discoveredAt) == 0)
        {
            connection.Warn($"{failure.Message} Retrying.");
        }
    }

    private async Task DiscoverIfDueAsync(CancellationToken cancellation)
    {
        long last = Volatile.Read(ref _discoveredAt);
        TimeSpan interval = connection.Nodes.Count > 1 ? DiscoveryInterval : DiscoveryIntervalWithOneNode;
        if (last == 0 || connection.Time.GetElapsedTime(last) >= interval)
        {
            await connection.ConnectAsync(cancellation).ConfigureAwait(false);
            Volatile.Write(ref _discoveredAt, Math.Max(1, connection.Time.GetTimestamp()));
        }
    }
}
