using JobNode.Harness;

namespace JobNode.Bench.Peers;

/// <summary>Compares enqueue throughput and latency with other queues, each driven by its own .NET client.</summary>
internal static class PeerComparison
{
    private const int MaxInFlight = 256;
    private const int BatchSize = 64;
    private const int BatchClients = MaxInFlight / BatchSize;
    private const string SyncedNats = "NATS (sync always)";

    /// <summary>For one round of one queue. RabbitMQ takes the longest, and needs about a minute on two cores.</summary>
    private static readonly TimeSpan RoundTimeout = TimeSpan.FromMinutes(3);

    public static async Task<string> RunAsync(BenchRun run)
    {
        string nats = await PeerVersions.OfProgramAsync("nats-server");
        string etcd = await PeerVersions.OfProgramAsync("etcd");
        string redis = await PeerVersions.OfProgramAsync("redis-server");
        string rabbit = PeerVersions.Parse(await Subprocess.RunAsync("rabbitmqctl", "version"));
        bool canSync = Version.Parse(nats) >= NatsQueue.MinSyncVersion;
        (string Name, string Description, Func<string, Task<IQueue>>? Start)[] queues =
        [
            (
                "jobnode",
                JobNodeQueue.Description,
                async runDir => new JobNodeQueue(await PublishedCluster.StartAsync(run.Binary, runDir, 3))),
            canSync
                ? (SyncedNats, NatsQueue.SyncedDescription, runDir => NatsQueue.StartAsync(runDir, isSynced: true))
                : (SyncedNats, $"**not measured**, because it needs nats-server {NatsQueue.MinSyncVersion} or later", null),
            (
                "NATS (default)",
                $"version {nats}, {NatsQueue.Description}",
                runDir => NatsQueue.StartAsync(runDir, isSynced: false)),
            ("RabbitMQ", $"version {rabbit}, {RabbitQueue.Description}", RabbitQueue.StartAsync),
            ("etcd", $"version {etcd}, {EtcdQueue.Description}", EtcdQueue.StartAsync),
            ("Redis", $"version {redis}, {RedisQueue.Description}", RedisQueue.StartAsync),
        ];
        string method = $"""
            Each client sends a {IQueue.Message.Length}-byte message and waits for the acknowledgment before sending the next.
            The other queues are driven through their .NET libraries, which multiplex all clients over a few connections.
            jobnode has two sets of rows, beside which the other columns have the same figures. With bare HTTP, each message is
            one `PUT /enqueue`, and each client has a connection. With the library, all clients call `EnqueueAsync` on one
            `JobNodeClient`, which merges the calls that are waiting.

            In the batched row, {BatchClients} jobnode clients send `POST /jobs` with {BatchSize} jobs per request. That keeps
            {MaxInFlight} messages in flight, so the other columns repeat their figure for {MaxInFlight} clients.
            Their own batch APIs are not measured.

            The other servers are taken from the `PATH`, and the missing ones are installed with `apt-get`. A round of one queue
            fails if it takes more than {RoundTimeout.TotalMinutes} minutes.
            """;
        string[] targets = [.. queues.Where(queue => queue.Start is not null).Select(queue => queue.Name)];
        string results = await run.MeasureAsync(method, targets, async (target, runDir, emit) =>
        {
            // A client library may wait for ever. So a round that is late is abandoned, and its servers are then killed.
            Task<IQueue> starting = queues.Single(other => other.Name == target).Start!(runDir);
            foreach ((string name, double value) in await MeasureAsync(starting, run.Profile.LoadTime).WaitAsync(RoundTimeout))
            {
                emit(name, value);
            }
        });
        return results + """

            A ratio above 1 means higher throughput or higher latency for jobnode. The like-for-like comparisons are the queues
            that replicate and fsync before acknowledging: NATS (sync always), RabbitMQ and etcd.

            """ + string.Concat(queues.Select(queue => $"\n- {queue.Name}: {queue.Description}."));
    }

    private static async Task<List<(string Name, double Value)>> MeasureAsync(Task<IQueue> starting, TimeSpan duration)
    {
        await using IQueue queue = await starting;
        List<(string Name, double Value)> samples = [];
        double rate = 0;
        foreach (int clients in (int[])[1, 16, MaxInFlight])
        {
            LoadReport report = await LoadAsync(clients, queue.PushAsync);
            Add($"{LoadDriver.Label(clients)}, jobnode by bare HTTP", report);
            if (queue is JobNodeQueue library)
            {
                report = await LoadAsync(clients, _ => library.PushThroughLibraryAsync());
            }

            Add($"{LoadDriver.Label(clients)}, jobnode by its library", report);
            rate = report.Rate;
        }

        if (queue is JobNodeQueue jobNode)
        {
            rate = BatchSize * (await LoadAsync(BatchClients, jobNode.CreateBatchSender(BatchSize))).Rate;
        }

        samples.Add(($"throughput (messages/s), {MaxInFlight} in flight, jobnode in batches of {BatchSize}", rate));
        return samples;

        async Task<LoadReport> LoadAsync(int clients, Func<int, Task> send)
        {
            LoadReport report = await LoadDriver.RunAsync(clients, duration, send);
            return report.Rate > 0 ? report : throw new InvalidOperationException("No message was acknowledged.");
        }

        void Add(string label, LoadReport report)
        {
            samples.Add(($"throughput (messages/s), {label}", report.Rate));
            samples.Add(($"p99 latency (ms), {label}", report.P99Ms));
        }
    }
}
