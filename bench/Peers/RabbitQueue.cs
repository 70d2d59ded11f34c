using System.Collections.Concurrent;
using JobNode.Harness;
using RabbitMQ.Client;

namespace JobNode.Bench.Peers;

internal sealed class RabbitQueue(IReadOnlyList<IConnection> connections) : IQueue
{
    public const string Description = "three nodes, a quorum queue, persistent messages, publisher confirms";

    // One channel per client, because channels are not meant for concurrent publishers.
    private readonly ConcurrentDictionary<int, Task<IChannel>> _channels = new();

    public static async Task<IQueue> StartAsync(string directory)
    {
        int[] ports = FreePorts.Take(7);

        // Start the port mapper explicitly, or Erlang would spawn one that outlives the benchmark.
        _ = new ServerProcess(Path.Combine(directory, "epmd"), ["epmd", "-port", $"{ports[6]}", "-address", "127.0.0.1"]);
        var connections = new List<IConnection>();
        for (int i = 0; i < 3; i++)
        {
            // Start sequentially: the first node bootstraps the cluster, and the others join before accepting connections.
            ServerProcess node = StartNode(Path.Combine(directory, $"rabbit{i}"), i, ports);
            var factory = new ConnectionFactory { HostName = "127.0.0.1", Port = ports[i] };
            await node.RetryAsync(async () => connections.Add(await factory.CreateConnectionAsync()));
        }

        await using IChannel channel = await connections[0].CreateChannelAsync();
        await channel.QueueDeclareAsync(
            "jobs",
            durable: true,
            exclusive: false,
            autoDelete: false,
            new Dictionary<string, object?> { ["x-queue-type"] = "quorum" });
        return new RabbitQueue(connections);
    }

    public async Task PushAsync(int clientIndex)
    {
        IChannel channel = await _channels.GetOrAdd(clientIndex, _ => connections[clientIndex % 3].CreateChannelAsync(
            new CreateChannelOptions(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)));
        await channel.BasicPublishAsync(
            "", "jobs", mandatory: true, new BasicProperties { Persistent = true }, IQueue.Message);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (IConnection connection in connections)
        {
            await connection.DisposeAsync();
        }
    }

    private static ServerProcess StartNode(string directory, int i, int[] ports)
    {
        Directory.CreateDirectory(directory);
        string configuration = Path.Combine(directory, "rabbitmq.conf");
        File.WriteAllText(
            configuration,
            $"""
            listeners.tcp.1 = 127.0.0.1:{ports[i]}
            distribution.listener.interface = 127.0.0.1
            cluster_formation.peer_discovery_backend = classic_config
            cluster_formation.classic_config.nodes.1 = bench0@localhost
            cluster_formation.classic_config.nodes.2 = bench1@localhost
            cluster_formation.classic_config.nodes.3 = bench2@localhost
            disk_free_limit.absolute = 50MB
            log.console = true
            log.console.level = warning

            """);
        return new ServerProcess(
            directory,
            ["rabbitmq-server"],
            new Dictionary<string, string>
            {
                ["HOME"] = directory,
                ["ERL_EPMD_PORT"] = $"{ports[6]}",
                ["ERL_EPMD_ADDRESS"] = "127.0.0.1",
                ["RABBITMQ_NODENAME"] = $"bench{i}@localhost",
                ["RABBITMQ_DIST_PORT"] = $"{ports[3 + i]}",
                ["RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"] = "-setcookie bench",
                ["RABBITMQ_CONFIG_FILE"] = configuration,
                ["RABBITMQ_MNESIA_BASE"] = Path.Combine(directory, "data"),
                ["RABBITMQ_LOG_BASE"] = Path.Combine(directory, "log"),
                ["RABBITMQ_ENABLED_PLUGINS_FILE"] = Path.Combine(directory, "plugins"),
                ["RABBITMQ_PID_FILE"] = Path.Combine(directory, "pid"),
            });
    }
}
