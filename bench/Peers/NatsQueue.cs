using JobNode.Harness;
using NATS.Client.Core;
using NATS.Client.JetStream;
using NATS.Client.JetStream.Models;

namespace JobNode.Bench.Peers;

internal sealed class NatsQueue(NatsConnection[] connections) : IQueue
{
    public const string Description = "three servers, a file-backed JetStream stream with 3 replicas. **Weaker durability**: "
        + "it acknowledges before fsync, which runs every two minutes";

    public const string SyncedDescription = "like NATS (default), but with `sync_interval: always`, which fsyncs every write";

    /// <summary>Earlier versions apply <c>sync_interval: always</c> only on the leader, or do not support it.</summary>
    public static readonly Version MinSyncVersion = new(2, 10, 23);

    private readonly NatsJSContext[] _streams = [.. connections.Select(connection => new NatsJSContext(connection))];

    /// <param name="directory">Where the servers store their data.</param>
    /// <param name="isSynced">Whether to fsync every write (see <see cref="MinSyncVersion"/>).</param>
    public static async Task<IQueue> StartAsync(string directory, bool isSynced)
    {
        int[] ports = FreePorts.Take(6);
        string routes = string.Join(',', ports[3..].Select(port => $"nats://127.0.0.1:{port}"));
        string configuration = Path.Combine(directory, "nats.conf");
        await File.WriteAllTextAsync(
            configuration, $"jetstream {{ store_dir: store{(isSynced ? ", sync_interval: always" : "")} }}\n");
        ServerProcess[] servers =
        [
            .. Enumerable.Range(0, 3).Select(i => new ServerProcess(
                Path.Combine(directory, $"nats{i}"),
                [
                    "nats-server", "--config", configuration, "--name", $"n{i}",
                    "--addr", "127.0.0.1", "--port", $"{ports[i]}", "--cluster_name", "bench",
                    "--cluster", $"nats://127.0.0.1:{ports[3 + i]}", "--routes", routes,
                ])),
        ];
        NatsConnection[] connections =
            [.. ports[..3].Select(port => new NatsConnection(new NatsOpts { Url = $"nats://127.0.0.1:{port}" }))];
        var queue = new NatsQueue(connections);
        var stream = new StreamConfig("jobs", ["jobs"]) { NumReplicas = 3, Storage = StreamConfigStorage.File };
        await servers[0].RetryAsync(async () => await queue._streams[0].CreateOrUpdateStreamAsync(stream));
        return queue;
    }

    public async Task PushAsync(int clientIndex) =>
        (await _streams[clientIndex % 3].PublishAsync("jobs", IQueue.Message)).EnsureSuccess();

    public async ValueTask DisposeAsync()
    {
        foreach (NatsConnection connection in connections)
        {
            await connection.DisposeAsync();
        }
    }
}
