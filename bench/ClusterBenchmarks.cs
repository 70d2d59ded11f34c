using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using JobNode.Harness;
using JobNode.Hashing.Diagnostics;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Bench;

/// <summary>Benchmarks of a fixed-size jobnode cluster.</summary>
internal sealed class ClusterBenchmarks(BenchRun run)
{
    private const ulong ShortJob = 1_000;
    private const ulong LongJob = 500_000;
    /// <summary>Too short to be rechecked.</summary>
    private const ulong EndlessJob = 900_000_000_000;
    private const long SyncDelayMs = 200;

    private static readonly byte[] SmallBody = new byte[100];
    private static readonly byte[] Body = new byte[1000];

    public Task<string> EnqueueAsync() => run.MeasureAsync(
        $"""
        Three nodes with default settings. Each client sends a {SmallBody.Length}-byte job with `PUT /enqueue` and waits
        for the response before sending the next. The comparison with other queues has the throughput and latency of this load.
        The baseline, write + fdatasync, overwrites 300 bytes of a preallocated file on the same disk.
        """,
        EnqueueAsync);

    public Task<string> RunEndToEndAsync() => run.MeasureAsync(
        $"""
        Three nodes with default settings. Each client enqueues a job of 1 KB and {ShortJob:N0} iterations at the leader, and
        waits until its result has been pulled before sending the next.
        """,
        RunEndToEndAsync);

    public Task<string> FillLanesAsync() => run.MeasureAsync(
        $"""
        One node works through a backlog of jobs that average {LongJob:N0} iterations. Throughput is derived from their
        completion times, excluding the first and last tenth of the jobs, when some lanes are idle. The raw kernel
        throughput is that of `jobnode bench hash` on all cores. It is measured separately, so the ratio can exceed 1.
        """,
        FillLanesAsync);

    public Task<string> KillLeadersAsync() => run.MeasureAsync(
        $"""
        The time from `kill -9` of the leader of three nodes until one of the other two acknowledges an enqueue.
        Leader kills per round: {run.Profile.Kills}.
        """,
        KillLeadersAsync);

    public Task<string> CountElectionsAsync() => run.MeasureAsync(
        $"""
        Three nodes serve 16 clients while all cores are hashing and every fsync is delayed by {SyncDelayMs} ms. No node fails,
        so any election is spurious.
        """,
        CountElectionsAsync);

    private async Task EnqueueAsync(string target, string directory, Action<string, double> emit)
    {
        PublishedCluster cluster = await PublishedCluster.StartAsync(run.Binaries[target], directory, 3);
        await Task.Delay(run.Profile.SettleTime);
        emit("resident memory of an idle node (MB)", cluster.ResidentMegabytes);
        foreach (bool isLeader in (bool[])[true, false])
        {
            using var client = new JobClient(cluster.Urls[isLeader ? cluster.Leader : cluster.Follower]);
            foreach (int clients in (int[])[1, 16, 256])
            {
                double before = cluster.CpuMicroseconds;
                LoadReport report = await LoadDriver.RunAsync(
                    clients, run.Profile.LoadTime, index => client.EnqueueAsync(index, SmallBody, 1));
                double cpuTime = cluster.CpuMicroseconds - before;
                string label = $"{LoadDriver.Label(clients)} at {(isLeader ? "the leader" : "a follower")}";

                // The page has these figures once, beside other queues. A comparison of two builds is only printed.
                if (run.ComparesBuilds)
                {
                    emit($"throughput (enqueues/s), {label}", report.Rate);
                    emit($"p99 latency (ms), {label}", report.P99Ms);
                }

                emit($"CPU time per enqueue on all nodes (μs), {label}", cpuTime / report.Requests);
                if (isLeader && clients == 1)
                {
                    double writeMs = await Machine.MeasureWriteMsAsync(directory, run.Profile.LoadTime);
                    emit("median write + fdatasync (ms)", writeMs);
                    emit($"median latency / median write + fdatasync, {label}", report.MedianMs / writeMs);
                }
            }
        }
    }

    private async Task RunEndToEndAsync(string target, string directory, Action<string, double> emit)
    {
        PublishedCluster cluster = await PublishedCluster.StartAsync(run.Binaries[target], directory, 3);
        using var client = new JobClient(cluster.Urls[cluster.Leader]);
        LoadReport idle = await LoadDriver.RunAsync(1, run.Profile.LoadTime, _ => client.RunOneJobAsync(Body, ShortJob));
        emit("median latency (ms), 1 client", idle.MedianMs);
        LoadReport busy = await client.RunEndToEndAsync(256, run.Profile.LoadTime, Body, ShortJob);
        emit("throughput (jobs/s), 256 clients", busy.Rate);
    }

    private async Task FillLanesAsync(string target, string directory, Action<string, double> emit)
    {
        double kernelRate = await KernelRateAsync(run.Binaries[target]);

        // Vary the lengths: equal jobs would finish in bursts and skew the rate.
        int jobs = Math.Max(200, (int)(kernelRate * run.Profile.LaneTime.TotalSeconds / LongJob));
        ulong[] lengths = [.. Enumerable.Range(0, jobs).Select(job => LongJob / 100 * (ulong)(50 + (job * 37 % 101)))];
        PublishedCluster cluster = await PublishedCluster.StartAsync(run.Binaries[target], directory, 1);
        using var client = new JobClient(cluster.Urls);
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
        emit("throughput (iterations/s)", rate);
        emit("throughput / raw kernel throughput", rate / kernelRate);
    }

    /// <summary>Returns the total throughput of the fastest kernel on all cores, in iterations per second.</summary>
    private static async Task<double> KernelRateAsync(string binary)
    {
        int threads = Environment.ProcessorCount;
        string report = await Subprocess.RunAsync(
            binary, "bench", "hash", "--json", "--seconds", "1", "--threads", $"{threads}");
        return threads * JsonSerializer
            .Deserialize<HashBenchmarkReport>(report, JsonSerializerOptions.Web)!.Rows
            .Max(row => row.IterationsPerSecond ?? 0);
    }

    private async Task KillLeadersAsync(string target, string directory, Action<string, double> emit)
    {
        PublishedCluster cluster = await PublishedCluster.StartAsync(run.Binaries[target], directory, 3);
        for (int kill = 0; kill < run.Profile.Kills; kill++)
        {
            int leader = cluster.Leader;
            using var client = new JobClient([.. cluster.Urls.Where((_, node) => node != leader)]);
            await Task.WhenAll(client.EnqueueAsync(0, SmallBody, 1), client.EnqueueAsync(1, SmallBody, 1));
            cluster.Kill(leader);
            long killedAt = Stopwatch.GetTimestamp();
            await await Task.WhenAny(RetryEnqueueAsync(client, 0), RetryEnqueueAsync(client, 1))
                .WaitAsync(TimeSpan.FromMinutes(1));
            emit("failover time (ms)", Stopwatch.GetElapsedTime(killedAt).TotalMilliseconds);
            cluster.Restart(leader);
            await cluster.WaitUntilReadyAsync();
        }
    }

    private async Task CountElectionsAsync(string target, string directory, Action<string, double> emit)
    {
        string controlPath = Path.Combine(directory, "settings");
        await File.WriteAllBytesAsync(controlPath, new byte[2 * sizeof(long)]);
        PublishedCluster cluster = await PublishedCluster.StartAsync(run.Binaries[target], directory, 3, new()
        {
            ["LD_PRELOAD"] = Path.GetFullPath("artifacts/shim.so"),
            ["CHAOS_CONTROL"] = controlPath,
        });
        using var client = new JobClient(cluster.Urls);
        await client.EnqueueAsync([.. Enumerable.Repeat(EndlessJob, 500)]);
        long before = await ReadTermAsync(cluster);
        using (SafeFileHandle file = File.OpenHandle(controlPath, access: FileAccess.Write))
        {
            // The control file holds the clock offset, then the sync delay (see shim.c).
            RandomAccess.Write(file, BitConverter.GetBytes(SyncDelayMs), sizeof(long));
        }

        await LoadDriver.RunAsync(16, run.Profile.SlowDiskTime, index => client.EnqueueAsync(index, SmallBody, 1));
        emit($"elections in {run.Profile.SlowDiskTime.TotalSeconds * 5 / 4:0} s", await ReadTermAsync(cluster) - before);
    }

    private static async Task RetryEnqueueAsync(JobClient client, int clientIndex)
    {
        while (true)
        {
            try
            {
                await client.EnqueueAsync(clientIndex, SmallBody, 1);
                return;
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
            {
                await Task.Delay(5);
            }
        }
    }

    /// <summary>Returns the highest term of any node. Every election increments it.</summary>
    private static async Task<long> ReadTermAsync(PublishedCluster cluster) =>
        (await Task.WhenAll(cluster.Urls.Select((_, node) => cluster.ReadStatusAsync(node)))).Max(status => status.Term);
}
