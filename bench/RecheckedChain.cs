using System.Diagnostics;
using JobNode.Client;
using JobNode.Harness;

namespace JobNode.Bench;

/// <summary>Measures what the second computation costs a chain that has a node to itself.</summary>
internal static class RecheckedChain
{
    public static Task<string> RunAsync(BenchRun run)
    {
        long threshold = run.IsQuick ? 2_000_000 : 12_000_000;
        string method = $"""
            A node with `--recheck {threshold}` computes a chain of SHA-512 that is one iteration below that threshold, and then
            one that reaches it. Each time is from the enqueue to the result.
            """;
        return run.MeasureAsync(method, async (target, runDir, emit) =>
        {
            foreach (int threads in (int[])[2, 1])
            {
                using PublishedCluster cluster = await PublishedCluster.StartAsync(
                    run.Binaries[target],
                    Directory.CreateDirectory(Path.Combine(runDir, $"{threads}")).FullName,
                    1,
                    new() { ["JOBNODE_THREADS"] = $"{threads}", ["JOBNODE_RECHECK"] = $"{threshold}" });
                string node = threads == 1 ? "one thread" : "two threads";
                (double once, _) = await TimeAsync(cluster, threshold - 1);
                (double twice, double cores) = await TimeAsync(cluster, threshold);
                emit($"{node}, seconds below the threshold", once);
                emit($"{node}, rechecked speed / plain speed", once / twice);
                emit($"{node}, cores used while rechecking", cores);
            }
        });
    }

    private static async Task<(double Seconds, double Cores)> TimeAsync(PublishedCluster cluster, long iterations)
    {
        using var client = new JobNodeClient(new JobNodeClientOptions { Nodes = $"{cluster.Urls[0]}", Token = "" });
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(3));
        double cpuBefore = cluster.CpuMicroseconds;
        var clock = Stopwatch.StartNew();
        await client.WaitAsync(await client.EnqueueAsync(new byte[1], iterations, new(), timeout.Token), timeout.Token);
        return (clock.Elapsed.TotalSeconds, (cluster.CpuMicroseconds - cpuBefore) / clock.Elapsed.TotalMicroseconds);
    }
}
