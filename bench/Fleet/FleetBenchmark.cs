using System.Diagnostics;
using System.Net;
using JobNode.Api;
using JobNode.Harness;
using JobNode.Hashing;

namespace JobNode.Bench.Fleet;

/// <summary>Measures how many lanes one leader keeps busy, and what that costs it.</summary>
internal sealed class FleetBenchmark(BenchRun run)
{
    private const int JobsPerRequest = 10_000;
    private const int MaxJobs = 3_000_000;

    private static readonly TimeSpan ProbeInterval = TimeSpan.FromMilliseconds(100);

    private static readonly Row[] Rows =
    [
        new(Workers: 100, Cores: 16, Iterations: 1e11),
        new(Workers: 200, Cores: 64, Iterations: 1e11),
        new(Workers: 64, Cores: 64, Iterations: 1e8),
        new(Workers: 1_000, Cores: 2, Iterations: 1e7),
        new(Workers: 100, Cores: 16, Iterations: 1e7, HasBothFunctions: true),
        new(Workers: 530, Cores: 1, Iterations: 2.2e6),
        new(Workers: 100, Cores: 16, Iterations: 1e6),
        new(Workers: 64, Cores: 64, Iterations: 1e8, HasFailover: true),
        new(Workers: 100, Cores: 16, Iterations: 1e5),
    ];

    private TimeSpan Warmup => TimeSpan.FromSeconds(run.IsQuick ? 1 : 10);

    private TimeSpan Duration => TimeSpan.FromSeconds(run.IsQuick ? 2 : 15);

    public Task<string> RunAsync() => run.MeasureAsync(
        $"""
        A real leader serves **simulated workers**, which share its machine. They run the real runner's session code, and keep
        time but do not hash: each core has {SimulatedFleet.LanesPerCore} lanes and does
        {SimulatedFleet.CoreRate / 1e6} million iterations a second, as a Zen 5 core does.
        A row is workers × cores, and the mean iterations of a job; lengths vary by half of that. The queue is filled first, and
        nobody pulls. Figures cover {Duration.TotalSeconds} s, beginning {Warmup.TotalSeconds} s after the workers start.

        The leader is the only voter, except in the row "failover". There, the leader of three voters is killed as the
        measurement begins, and a second client then sends a job for every lane. The last row asks for more than a leader can do.
        With "both functions", half of the jobs use SHA-256, and have four times the iterations at four times the speed.
        """,
        async (target, directory, emit) =>
        {
            foreach ((int index, Row full) in Rows.Index())
            {
                Row row = run.IsQuick ? full with { Workers = 20, Cores = 1 } : full;
                using PublishedCluster cluster = await PublishedCluster.StartAsync(
                    run.Binaries[target],
                    Path.Combine(directory, $"{index}"),
                    voters: row.HasFailover ? 3 : 1,
                    new() { ["JOBNODE_THREADS"] = "0", ["JOBNODE_MAX_JOBS"] = "20000000" });
                await MeasureAsync(cluster, row, (name, value) => emit($"{name}, {row}", value));
            }
        });

    private async Task MeasureAsync(PublishedCluster cluster, Row row, Action<string, double> emit)
    {
        // The shortest jobs run first, and they finish at twice the mean rate.
        double demand = 2 * row.JobsPerSecond * (Warmup + Duration).TotalSeconds;
        int jobs = (int)Math.Min(MaxJobs, (3 * row.Lanes) + demand);
        await EnqueueAsync(cluster.Urls[cluster.Leader], IPAddress.Loopback, row, jobs);
        await using var fleet = new SimulatedFleet(row.Workers, row.Cores, cluster.ClusterAddresses);
        await Task.Delay(Warmup);
        if (row.HasFailover)
        {
            // The load may have caused an election, and killing a follower would pass for a very fast failover.
            await cluster.WaitUntilReadyAsync();
        }

        int leader = cluster.Leader;
        FleetTotals before = fleet.ReadTotals();
        Task secondClient = Task.CompletedTask;
        if (row.HasFailover)
        {
            cluster.Kill(leader);
            leader = await fleet.WaitForOtherLeaderAsync(leader);
            emit("time until all workers have the new leader (s)", fleet.ReadTotals().Seconds - before.Seconds);
            secondClient = EnqueueAsync(cluster.Urls[leader], IPAddress.Parse("127.0.0.2"), row, row.Lanes);
        }

        ServerProcess server = cluster.Servers[leader];
        FleetTotals start = fleet.ReadTotals();
        TimeSpan cpuAtStart = server.CpuTime;
        double[] latencies = await ProbeAsync(cluster.Urls[leader], hasBacklog: () => fleet.ReadTotals().Finished < 0.9 * jobs);
        FleetTotals end = fleet.ReadTotals();
        TimeSpan cpu = server.CpuTime - cpuAtStart;
        await secondClient;

        double seconds = end.Seconds - start.Seconds;
        long finished = end.Finished - start.Finished;
        emit("lanes busy (%)", 100 * (end.BusySeconds - before.BusySeconds) / (end.Seconds - before.Seconds) / row.Lanes);
        emit("CPU of the leader (cores)", cpu.TotalSeconds / seconds);
        emit("median latency of an enqueue (ms)", LoadDriver.Quantile(latencies, 0.5));
        if (finished > latencies.Length)
        {
            emit("throughput (jobs/s)", finished / seconds);
            emit("CPU time per job (μs)", cpu.TotalMicroseconds / finished);
        }

        emit("resident memory of the leader (MB)", server.ResidentBytes / 1e6);
        ClusterStatus status = await cluster.ReadStatusAsync(leader);
        Console.WriteLine($"status, {row}: {status.Verdict}");
    }

    /// <summary>Sends single jobs for <see cref="Duration"/>, or until the queue is about to run dry.</summary>
    /// <returns>Their latencies in milliseconds, sorted.</returns>
    private async Task<double[]> ProbeAsync(Uri leader, Func<bool> hasBacklog)
    {
        using var client = new JobClient(leader);
        List<double> latencies = [];
        long begin = Stopwatch.GetTimestamp();
        do
        {
            long sent = Stopwatch.GetTimestamp();
            await client.EnqueueAsync(0, [1], iterations: 3);
            latencies.Add(Stopwatch.GetElapsedTime(sent).TotalMilliseconds);
            await Task.Delay(ProbeInterval);
        }
        while (Stopwatch.GetElapsedTime(begin) < Duration && hasBacklog());

        return [.. latencies.Order()];
    }

    private static async Task EnqueueAsync(Uri leader, IPAddress from, Row row, int jobs)
    {
        using var client = new JobClient(SimulatedFleet.CreateHandler(from), leader);
        var random = new Random(1);
        HashFunction[] functions = row.HasBothFunctions ? [.. HashFunction.All] : [HashFunction.Baseline];
        for (int sent = 0; sent < jobs; sent += JobsPerRequest)
        {
            HashFunction function = functions[sent / JobsPerRequest % functions.Length];
            await client.EnqueueAsync(
                [.. Enumerable.Range(0, Math.Min(JobsPerRequest, jobs - sent))
                    .Select(_ => (ulong)(function.IterationsPerUnit * row.Iterations * (0.5 + random.NextDouble())))],
                $"?hash={function.Name}");
        }
    }

    private sealed record Row(int Workers, int Cores, double Iterations, bool HasFailover = false, bool HasBothFunctions = false)
    {
        public int Lanes => Workers * Cores * SimulatedFleet.LanesPerCore;

        public double JobsPerSecond => Workers * Cores * SimulatedFleet.CoreRate / Iterations;

        public override string ToString() =>
            $"{Workers} × {Cores}, {Iterations:0.#e0}{(HasFailover ? ", failover" : "")}"
            + (HasBothFunctions ? ", both functions" : "");
    }
}
