using System.Collections.Concurrent;
using JobNode.Chaos;
using JobNode.Chaos.Load;
using JobNode.Harness;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Histories;

/// <summary>
/// Runs the clients of <c>make chaos</c> against in-process nodes under partitions and power failures, and checks the history.
/// </summary>
[Collection(nameof(ManyClusters))]
public sealed class ClientHistoryTests
{
    private const int Clients = 8;

    [Theory]
    [Seeds(8, quick: 2, GroupSize = 24)]
    public async Task Client_histories_are_consistent_under_faults(int firstSeed, int count)
    {
        var failures = new ConcurrentQueue<string>();
        await Parallel.ForEachAsync(Enumerable.Range(firstSeed, count), ManyClusters.Bound, async (seed, _) =>
        {
            if (await RunAsync(seed) is { } failure)
            {
                failures.Enqueue(failure);
            }
        });
        Assert.True(failures.IsEmpty, string.Join('\n', failures));
    }

    /// <returns>The failure message if the run found an anomaly, otherwise null.</returns>
    private static async Task<string?> RunAsync(int seed)
    {
        var random = new Random(seed);
        await using var cluster = new ClusterUnderTest(3, seed, (options, _) => seed % 2 == 0
            ? options with { Threads = 1 }
            : options with { Threads = 1, EntriesPerSnapshot = 40, JournalSegmentBytes = 2_000 });
        cluster.UseRealTimeouts();
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.UntilHealthyAsync();

        using var directory = TempPath.CreateDirectory();
        using var report = new Report(directory, $"seed {seed}");
        var history = new History(report);
        var power = new PowerFailures { InnerHandler = new SocketsHttpHandler { ConnectTimeout = TimeSpan.FromSeconds(1) } };
        using var http = new HttpClient(power) { Timeout = Timeout.InfiniteTimeSpan };
        Uri[] nodes = [.. Enumerable.Range(0, cluster.Count).Select(node => cluster.Api(node, "/"))];
        LoadClient[] clients = [.. Enumerable.Range(0, Clients).Select(
            number => new LoadClient(
                $"{seed}.{number}", http, nodes, history, report, HashCode.Combine(seed, number)))];
        var poller = new Poller($"{seed}.poller", http, nodes, history, report, seed);
        await using var elections = new ElectionMonitor(http, nodes, () => history.Now);
        elections.Start();
        bool isStopped = false;
        Func<Task>[] steps = [.. clients.Select(client => (Func<Task>)client.StepAsync), poller.PollAsync];
        Task[] running = [.. steps.Select(step => Task.Run(async () =>
        {
            while (!Volatile.Read(ref isStopped))
            {
                await step();
            }
        }))];

        for (int fault = random.Next(1, 4); fault > 0; fault--)
        {
            // Real time: how long the clients run before the fault.
            await RealTime.DelayAsync(random.Next(500, 2_500));
            await InjectFaultAsync(cluster, power, random);
            await cluster.UntilHealthyAsync();
        }

        Volatile.Write(ref isStopped, true);
        await Task.WhenAll(running);
        await Wait.UntilAsync(
            async () => (await cluster.StatusAsync(0)).Queue is { Pending: 0, Running: 0 }, () => "all jobs are finished");

        // The checker times leases on the system clock, so a skip would look as if they had ended early.
        await Wait.UntilAsync(
            () => cluster.Running.All(node => cluster.JobsOf(node).Read(
                tables => tables.Deliveries.LastDeadlineMs <= cluster.Get<EntryClock>(node).NowMs(tables))),
            "all leases have ended");
        await clients[0].Consumer.PullAllAsync();
        await clients[0].ReadAllAsync(history.FindOutstanding());

        // Long-poll latency is not checked: it means little while many clusters share the machine.
        history.CheckOps(quiet: [], elections.Intervals);
        history.CheckJobs();
        report.Dispose();
        string? failure = report.IsClean ? null : await File.ReadAllTextAsync(Path.Combine(directory, "run.log"));
        return failure is null ? null : cluster.Log.SaveFailure("history", seed, failure);
    }

    private static async Task InjectFaultAsync(ClusterUnderTest cluster, PowerFailures power, Random random)
    {
        int[] victims = random.Next(3) == 0 ? [.. cluster.Running] : [random.Next(cluster.Count)];
        if (random.Next(2) == 0)
        {
            power.Fail();
            await cluster.CrashAsync(victims);
            power.Fail();
            await Task.WhenAll(victims.Select(cluster.StartAsync));
        }
        else
        {
            int leader = Math.Max(0, cluster.Leader());
            cluster.Log.Note($"cuts off node {leader}");
            cluster.Network.Cut(cluster.PortOf(leader));

            // Real time: how long the fault lasts.
            await RealTime.DelayAsync(random.Next(200, 1_500));
        }

        cluster.Network.Heal();
    }

    /// <summary>
    /// Drops responses that overlap a power failure. An in-process node keeps responding while its data is copied, which a node
    /// without power could not do.
    /// </summary>
    private sealed class PowerFailures : DelegatingHandler
    {
        private int _count;

        public void Fail() => Interlocked.Increment(ref _count);

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            int before = Volatile.Read(ref _count);
            HttpResponseMessage response = await base.SendAsync(request, cancellationToken);
            await response.Content.LoadIntoBufferAsync(cancellationToken);
            return before == Volatile.Read(ref _count) ? response : throw new IOException("the power failed");
        }
    }
}
