using System.Diagnostics;
using JobNode.Client;
using JobNode.Harness;

namespace JobNode.Bench;

/// <summary>Compares the time of a prioritized chain on a busy node with its time on an idle one.</summary>
internal static class UrgentChain
{
    public static Task<string> RunAsync(BenchRun run)
    {
        long iterations = run.IsQuick ? 2_000_000 : 12_000_000;
        string method = $"""
            A node with two hash threads computes a chain of {iterations / 1e6:0} million iterations of SHA-512 with priority 9:
            alone, and then beside endless jobs of priority 0 from the same client. Each time is from the enqueue to the result.
            """;
        return run.MeasureAsync(method, async (target, runDir, emit) =>
        {
            PublishedCluster cluster = await PublishedCluster.StartAsync(
                run.Binaries[target], runDir, 1, new Dictionary<string, string> { ["JOBNODE_THREADS"] = "2" });
            using var client = new JobNodeClient(new JobNodeClientOptions { Nodes = $"{cluster.Urls[0]}", Token = "" });
            double alone = await TimeAsync();
            emit("seconds on an idle node", alone);
            int sent = 0;
            foreach (int others in (int[])[7, 100])
            {
                await client.EnqueueManyAsync(Enumerable.Repeat(JobInput.FromBytes(new byte[1]), others - sent), 1L << 39);
                sent = others;
                await Task.Delay(TimeSpan.FromSeconds(1));
                emit($"time / time on an idle node, beside {others} jobs", await TimeAsync() / alone);
            }

            async Task<double> TimeAsync()
            {
                var clock = Stopwatch.StartNew();
                using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(3));
                string id = await client.EnqueueAsync(new byte[1], iterations, new() { Priority = 9 }, timeout.Token);
                await client.WaitAsync(id, timeout.Token);
                return clock.Elapsed.TotalSeconds;
            }
        });
    }
}
