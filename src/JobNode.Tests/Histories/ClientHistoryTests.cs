using System.Collections.Concurrent;
using JobNode.Chaos;
using JobNode.Chaos.Load;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Histories;

/// <summary>
/// The clients of <c>make chaos</c> use nodes within this process, whose network and power fail, and every answer is judged.
/// SEEDS=1000 runs that many histories, SEED=7 a single one.
/// </summary>
public sealed class ClientHistoryTests
{
    private const int AtOnce = 4;
    private const int Clients = 8;

    [Fact]
    public async Task What_clients_are_told_always_fits_together()
    {
        int[] seeds = int.TryParse(Environment.GetEnvironmentVariable("SEED"), out int seed)
            ? [seed]
            : [.. Enumerable.Range(1, int.TryParse(Environment.GetEnvironmentVariable("SEEDS"), out int count) ? count : 8)];
        var failures = new ConcurrentQueue<string>();
        await Parallel.ForEachAsync(seeds, new ParallelOptions { MaxDegreeOfParallelism = AtOnce }, async (seed, _) =>
        {
            if (await RunAsync(seed) is { } failure)
            {
                failures.Enqueue($"SEED={seed}: {failure}");
            }
        });
        Assert.True(failures.IsEmpty, string.Join('\n', failures));
    }

    /// <returns>What was wrong, or null.</returns>
    private static async Task<string?> RunAsync(int seed)
    {
        var random = new Random(seed);
        await using var cluster = new ClusterUnderTest(3, seed, (options, _) => seed % 2 == 0
            ? options with { Threads = 1 }
            : options with { Threads = 1, EntriesPerSnapshot = 40, JournalSegmentBytes = 2_000 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.UntilWellAsync();

        string folder = Directory.CreateTempSubdirectory("jobnode").FullName;
        using var report = new Report(folder, $"seed {seed}");
        var ledger = new History(report);
        var power = new PowerFailures { InnerHandler = new SocketsHttpHandler { ConnectTimeout = TimeSpan.FromSeconds(1) } };
        using var http = new HttpClient(power) { Timeout = Timeout.InfiniteTimeSpan };
        Uri[] nodes = [.. Enumerable.Range(0, cluster.Count).Select(node => cluster.Api(node, "/"))];
        Client[] clients = [.. Enumerable.Range(0, Clients).Select(
            number => new Client(
                $"{seed}.{number}", http, nodes, ledger, report, HashCode.Combine(seed, number), useLeases: true, usePause: true))];
        var poller = new Poller($"{seed}.poller", http, nodes, ledger, report, seed);
        await using var elections = new ElectionMonitor(http, nodes, () => ledger.Now);
        elections.Start();
        bool isOver = false;
        Func<Task>[] steps = [.. clients.Select(client => (Func<Task>)client.StepAsync), poller.PollAsync];
        Task[] running = [.. steps.Select(step => Task.Run(async () =>
        {
            while (!Volatile.Read(ref isOver))
            {
                await step();
            }
        }))];

        for (int fault = random.Next(1, 4); fault > 0; fault--)
        {
            await Task.Delay(random.Next(500, 2_500));
            await InflictAsync(cluster, power, random);
            await cluster.UntilWellAsync();
        }

        Volatile.Write(ref isOver, true);
        await Task.WhenAll(running);
        await ClusterUnderTest.UntilAsync(
            async () => (await cluster.StatusAsync(0)).Queue is { Pending: 0, Running: 0 }, () => "all jobs are finished");
        await Task.Delay(TimeSpan.FromSeconds(Consumer.LeaseSeconds + 1));
        await clients[0].Consumer.PullAllAsync();
        await clients[0].ReadAllAsync(ledger.FindOutstanding());

        // Whether waiting pulls answer in time says little while many clusters share this machine.
        ledger.CheckOps(quiet: [], elections.Intervals);
        ledger.CheckJobs();
        report.Dispose();
        string? failure = report.IsClean ? null : await File.ReadAllTextAsync(Path.Combine(folder, "run.log"));
        Directory.Delete(folder, recursive: true);
        return failure;
    }

    private static async Task InflictAsync(ClusterUnderTest cluster, PowerFailures power, Random random)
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
            cluster.Network.Cut(cluster.OptionsOf(Math.Max(0, cluster.Leader())).ClusterListen.Port);
            await Task.Delay(random.Next(200, 1_500));
        }

        cluster.Network.Heal();
    }

    /// <summary>Without power, a node could not have answered. In a test, it does so while its data is being copied.</summary>
    private sealed class PowerFailures : DelegatingHandler
    {
        private int _count;

        public void Fail() => Interlocked.Increment(ref _count);

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            int before = Volatile.Read(ref _count);
            HttpResponseMessage answer = await base.SendAsync(request, cancellationToken);
            await answer.Content.LoadIntoBufferAsync(cancellationToken);
            return before == Volatile.Read(ref _count) ? answer : throw new IOException("the power failed");
        }
    }
}
