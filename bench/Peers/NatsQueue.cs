using NATS.Client.Core;
using NATS.Client.JetStream;
using NATS.Client.JetStream.Models;

namespace JobNode.Bench.Peers;

internal sealed class NatsQueue(NatsConnection[] connections) : IQueue
{
    public const string Description = "three servers, a JetStream stream with 3 replicas in files; **weaker than the "
        + "others**: it answers before the disk has the message, and syncs every two minutes";

    private readonly NatsJSContext[] _streams = [.. connections.Select(connection => new NatsJSContext(connection))];

    public const string SyncedDescription = "the same with `sync_interval: always`: it syncs before it answers";

    /// <summary>Whether every replica can sync each message. In older versions, only the leader can, or none.</summary>
    public static async Task<bool> CanSyncAsync()
    {
        // For example "nats-server: v2.10.27".
        string version = (await Machine.RunAsync("nats-server", "--version")).Split('v')[^1];
        return Version.Parse(version.Split('-')[0]) >= new Version(2, 10, 23);
    }

    /// <param name="directory">Where the servers store their data.</param>
    /// <param name="isSynced">Whether the servers sync before they answer (<see cref="CanSyncAsync"/>).</param>
    public static async Task<IQueue> StartAsync(string directory, bool isSynced)
    {
        int[] ports = ServerProcess.FindFreePorts(6);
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

    public async Task PushAsync(int caller) =>
        (await _streams[caller % 3].PublishAsync("jobs", IQueue.Message)).EnsureSuccess();

    public async ValueTask DisposeAsync()
    {
        foreach (NatsConnection connection in connections)
        {
            await connection.DisposeAsync();
        }
    }
}
