namespace JobNode.Bench.Peers;

/// <summary>Compares how many small durable messages per second different servers accept, using their own clients.</summary>
internal static class PeerComparison
{
    public static async Task<string> RunAsync(string binary, BenchProfile profile, string directory)
    {
        var targets = new Dictionary<string, (string Description, Func<string, Task<IQueue>> Start)>
        {
            ["jobnode"] = (
                "three nodes with default settings; it syncs before it answers",
                async runDir => new JobNodeQueue(await Cluster.StartAsync(binary, runDir, 3))),
            ["Redis"] = (RedisQueue.Description, RedisQueue.StartAsync),
            ["NATS"] = (NatsQueue.Description, runDir => NatsQueue.StartAsync(runDir, isSynced: false)),
            ["RabbitMQ"] = (RabbitQueue.Description, RabbitQueue.StartAsync),
            ["etcd"] = (EtcdQueue.Description, EtcdQueue.StartAsync),
        };
        if (await NatsQueue.CanSyncAsync())
        {
            targets["NATS, synced"] = (NatsQueue.SyncedDescription, runDir => NatsQueue.StartAsync(runDir, isSynced: true));
        }

        var experiment = new Experiment(profile.Rounds, directory, [.. targets.Keys]);
        await experiment.RunAsync(async (target, runDir, emit) =>
        {
            await using IQueue queue = await targets[target].Start(runDir);
            foreach (int callers in (int[])[1, 16, 256])
            {
                LoadReport report = await LoadDriver.RunAsync(callers, profile.LoadTime, queue.PushAsync);
                emit($"messages per second, {LoadDriver.Label(callers)}", report.Rate);
                emit($"p99 in ms, {LoadDriver.Label(callers)}", report.P99Ms);
            }
        });
        return experiment.ToTable() + """

            In the lower half, jobnode's figure is divided by that of each other column, round by round. Above 1, jobnode accepts
            more messages per second, or has the longer p99.

            """ + string.Concat(targets.Select(target => $"\n- {target.Key}: {target.Value.Description}."));
    }
}
