using System.Diagnostics;
using JobNode.Harness;

namespace JobNode.Bench;

/// <summary>Compares the hash rate of <c>jobnode lock --cluster</c> with that of plain long jobs.</summary>
internal static class LockRate
{
    private const int Nodes = 3;

    /// <summary>A lock has this many iterations per second of its <c>--for</c>, and each is computed twice.</summary>
    private const double IterationsPerSecond = 2 * 20e6;

    public static async Task<string> RunAsync(BenchRun run)
    {
        int lockSeconds = run.IsQuick ? 1 : 20;
        double iterations = lockSeconds * IterationsPerSecond;
        string method = $"""
            Three nodes with one hash thread each compute {iterations / 1e6:0} million iterations of SHA-512, in turns: as the two
            copies of a lock, from the start of `jobnode lock --for {lockSeconds}s --cluster` to its exit, and as one plain job
            for each lane, from their submission to the last result.
            """;
        return await run.MeasureAsync(method, async (target, runDir, emit) =>
        {
            PublishedCluster cluster = await PublishedCluster.StartAsync(
                run.Binaries[target], runDir, Nodes, new Dictionary<string, string> { ["JOBNODE_THREADS"] = "1" });
            double plain = iterations / await TimePlainJobsAsync(cluster, iterations);
            double locked = iterations / await TimeLockAsync(run.Binaries[target], cluster, runDir, lockSeconds);
            emit("million iterations per second, plain jobs", plain / 1e6);
            emit("million iterations per second, a lock", locked / 1e6);
            emit("lock / plain jobs", locked / plain);
        });
    }

    private static async Task<double> TimePlainJobsAsync(PublishedCluster cluster, double iterations)
    {
        int lanes = (await cluster.ReadStatusAsync(cluster.Leader)).Nodes.Sum(node => node.Lanes);
        using var client = new JobClient(cluster.Urls);
        var clock = Stopwatch.StartNew();
        await client.EnqueueAsync([.. Enumerable.Repeat((ulong)(iterations / lanes), lanes)]);
        for (int left = lanes; left > 0; left -= (await client.PullAsync(0, lanes)).Count)
        {
            if (clock.Elapsed > TimeSpan.FromMinutes(10))
            {
                throw new InvalidOperationException($"{left} of {lanes} jobs have no result.");
            }

            await Task.Delay(100);
        }

        return clock.Elapsed.TotalSeconds;
    }

    private static async Task<double> TimeLockAsync(string binary, PublishedCluster cluster, string directory, int seconds)
    {
        string secret = Path.Combine(directory, "secret");
        await File.WriteAllTextAsync(secret, "secret");
        string[] flags = [$"--for={seconds}s", "--cluster", $"--progress-file={secret}.progress", $"--node={cluster.Api(0)}"];
        var clock = Stopwatch.StartNew();
        await Subprocess.RunAsync(binary, ["lock", secret, .. flags]);
        return clock.Elapsed.TotalSeconds;
    }
}
