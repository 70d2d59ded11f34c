using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using JobNode.Hashing;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Bench;

/// <summary>Benchmarks of one or two builds of jobnode.</summary>
/// <param name="binaries">Paths, by the names of the sides.</param>
/// <param name="profile">How long to measure.</param>
internal sealed class ClusterBenchmarks(IReadOnlyDictionary<string, string> binaries, BenchProfile profile)
{
    private const ulong ShortJob = 1_000;
    private const ulong LongJob = 500_000;
    private const ulong EndlessJob = 1_000_000_000_000;

    private static readonly byte[] SmallBody = new byte[100];
    private static readonly byte[] Body = new byte[1000];

    /// <summary>The benchmarks by their names for <c>--only</c>.</summary>
    public IReadOnlyDictionary<string, Workload> Workloads => new Dictionary<string, Workload>
    {
        ["enqueue"] = EnqueueAsync,
        ["jobs"] = RunEndToEndAsync,
        ["lanes"] = FillLanesAsync,
        ["failover"] = KillLeadersAsync,
        ["slowdisk"] = CountElectionsAsync,
        ["spread"] = new ScalingBenchmarks(binaries, profile).AddNodesAsync,
        ["workers"] = new ScalingBenchmarks(binaries, profile).ConnectWorkersAsync,
    };

    private async Task EnqueueAsync(string target, string directory, Action<string, double> emit)
    {
        Cluster cluster = await Cluster.StartAsync(binaries[target], directory, 3);
        await Task.Delay(profile.SettleTime);
        emit("resident memory of an idle node in MB", cluster.ResidentMegabytes);
        foreach (bool isLeader in (bool[])[true, false])
        {
            using var client = new JobClient(cluster.Nodes[isLeader ? cluster.Leader : cluster.Follower]);
            foreach (int callers in (int[])[1, 16, 256])
            {
                double before = cluster.CpuMicroseconds;
                LoadReport report = await LoadDriver.RunAsync(
                    callers, profile.LoadTime, caller => client.EnqueueAsync(caller, SmallBody, 1));
                double cpuTime = cluster.CpuMicroseconds - before;
                string label = $"{LoadDriver.Label(callers)} at {(isLeader ? "the leader" : "a follower")}";
                emit($"enqueues per second, {label}", report.Rate);
                emit($"p99 of an enqueue in ms, {label}", report.P99Ms);
                emit($"processor time of all nodes per enqueue in us, {label}", cpuTime / report.Requests);
                if (isLeader && callers == 1)
                {
                    double writeMs = await Machine.MeasureWriteMsAsync(directory, profile.LoadTime);
                    emit("one write with fdatasync in ms", writeMs);
                    emit($"median enqueue as a multiple of one write with fdatasync, {label}", report.MedianMs / writeMs);
                }
            }
        }
    }

    private async Task RunEndToEndAsync(string target, string directory, Action<string, double> emit)
    {
        Cluster cluster = await Cluster.StartAsync(binaries[target], directory, 3);
        using var client = new JobClient(cluster.Nodes[cluster.Leader]);
        LoadReport idle = await LoadDriver.RunAsync(1, profile.LoadTime, _ => client.RunOneJobAsync(Body, ShortJob));
        emit("one job at a time, from enqueue to pulled result in ms", idle.MedianMs);
        LoadReport busy = await client.RunEndToEndAsync(256, profile.LoadTime, Body, ShortJob);
        emit($"whole jobs per second, 1 KB and {ShortJob:N0} iterations", busy.Rate);
    }

    /// <summary>
    /// Measures how much of the kernels' speed is used, from the completion times of the jobs. Ignores the first and last tenth,
    /// when not all lanes are busy.
    /// </summary>
    private async Task FillLanesAsync(string target, string directory, Action<string, double> emit)
    {
        double kernelRate = await KernelRateAsync(binaries[target]);

        // Jobs of equal length would all finish at the same time, which would distort the measurement.
        int jobs = Math.Max(200, (int)(kernelRate * profile.LaneTime.TotalSeconds / LongJob));
        ulong[] lengths = [.. Enumerable.Range(0, jobs).Select(job => LongJob / 100 * (ulong)(50 + (job * 37 % 101)))];
        Cluster cluster = await Cluster.StartAsync(binaries[target], directory, 1);
        using var client = new JobClient(cluster.Nodes);
        await client.EnqueueAsync(lengths);
        var done = new List<(DateTimeOffset At, double Iterations)>();
        while (done.Count < jobs)
        {
            await Task.Delay(250);
            done.AddRange((await client.PullAsync(0, 1000)).Select(
                job => (DateTimeOffset.Parse(job.CompletedAt, CultureInfo.InvariantCulture), (double)job.Iterations)));
        }

        done.Sort();
        int tenth = jobs / 10;
        double rate = done[(tenth + 1)..^tenth].Sum(job => job.Iterations)
            / (done[^(tenth + 1)].At - done[tenth].At).TotalSeconds;
        emit("all lanes busy, iterations per second", rate);
        emit("all lanes busy, share of the kernels' rate", rate / kernelRate);
    }

    /// <summary>Iterations per second of the fastest kernel on all cores.</summary>
    private static async Task<double> KernelRateAsync(string binary)
    {
        int threads = Environment.ProcessorCount;
        string report = await Machine.RunAsync(
            binary, "bench", "hash", "--json", "--seconds", "1", "--threads", $"{threads}");
        return threads * JsonSerializer
            .Deserialize<HashBenchmarkReport>(report, JsonSerializerOptions.Web)!.Rows
            .Max(row => row.IterationsPerSecond ?? 0);
    }

    private async Task KillLeadersAsync(string target, string directory, Action<string, double> emit)
    {
        Cluster cluster = await Cluster.StartAsync(binaries[target], directory, 3);
        for (int kill = 0; kill < profile.Kills; kill++)
        {
            int leader = cluster.Leader;
            using var client = new JobClient([.. cluster.Nodes.Where((_, node) => node != leader)]);
            await Task.WhenAll(client.EnqueueAsync(0, SmallBody, 1), client.EnqueueAsync(1, SmallBody, 1));
            cluster.Kill(leader);
            long killedAt = Stopwatch.GetTimestamp();
            await await Task.WhenAny(RetryEnqueueAsync(client, 0), RetryEnqueueAsync(client, 1))
                .WaitAsync(TimeSpan.FromMinutes(1));
            emit("from kill -9 of the leader to the next accepted job in ms", Stopwatch.GetElapsedTime(killedAt).TotalMilliseconds);
            cluster.Start(leader);
            await cluster.WaitUntilReadyAsync();
        }
    }

    /// <summary>Counts elections, although all nodes live, while the hash threads are busy and every sync takes longer.</summary>
    private async Task CountElectionsAsync(string target, string directory, Action<string, double> emit)
    {
        const long DelayMs = 200;
        string controlPath = Path.Combine(directory, "settings");
        await File.WriteAllBytesAsync(controlPath, new byte[2 * sizeof(long)]);
        Cluster cluster = await Cluster.StartAsync(binaries[target], directory, 3, new Dictionary<string, string>
        {
            ["LD_PRELOAD"] = Path.GetFullPath("artifacts/shim.so"),
            ["CHAOS_CONTROL"] = controlPath,
        });
        using var client = new JobClient(cluster.Nodes);
        await client.EnqueueAsync([.. Enumerable.Repeat(EndlessJob, 500)]);
        long before = await cluster.ReadTermAsync();
        using (SafeFileHandle file = File.OpenHandle(controlPath, access: FileAccess.Write))
        {
            // The clock's offset comes first (shim.c).
            RandomAccess.Write(file, BitConverter.GetBytes(DelayMs), sizeof(long));
        }

        await LoadDriver.RunAsync(16, profile.SlowDiskTime, caller => client.EnqueueAsync(caller, SmallBody, 1));
        emit(
            $"elections in {profile.SlowDiskTime.TotalSeconds * 5 / 4:0} s while all cores hash and every sync takes {DelayMs} ms more",
            await cluster.ReadTermAsync() - before);
    }

    private static async Task RetryEnqueueAsync(JobClient client, int caller)
    {
        while (true)
        {
            try
            {
                await client.EnqueueAsync(caller, SmallBody, 1);
                return;
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
            {
                await Task.Delay(5);
            }
        }
    }
}
