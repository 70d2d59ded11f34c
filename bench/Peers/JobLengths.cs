using System.Diagnostics;
using System.Globalization;
using JobNode.Harness;

namespace JobNode.Bench.Peers;

/// <summary>Measures what jobs of each length cost beyond their hashing, and times a hashlib script on the same chains.</summary>
internal sealed class JobLengths(BenchRun run)
{
    private const string Script = "hashlib script";
    private const int JobsPerRequest = 10_000;
    private const int MaxJobs = 100_000;

    /// <summary>The work for one length. It keeps a core with AVX-512 busy for a second or two.</summary>
    private const int IterationsPerCore = 24_000_000;

    /// <summary>The script is much slower, and needs no backlog to reach its speed.</summary>
    private const int ScriptIterationsPerCore = 400_000;

    private static readonly int[] Lengths = [3, 40, 200, 1_000, 10_000, 100_000];
    private static readonly int[] ClusterSizes = [1, 3];
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan MaxDuration = TimeSpan.FromMinutes(2);

    public async Task<string> RunAsync() => await run.MeasureAsync(
        $"""
        One client sends up to {MaxJobs:N0} equal jobs to the leader, {JobsPerRequest:N0} per `POST /jobs`, and waits until all
        are completed. A job's ideal time is that of a job of {Lengths[0]} iterations, which skips the scheduler, plus its hashing
        at the speed of the longest jobs. Three nodes share the same cores. The script is `bench/Peers/chains_script.py`, with a
        process per core, on Python {await PeerVersions.OfPythonAsync()}. It stores nothing, and its start is not timed.
        """,
        run.ComparesBuilds ? [.. run.Binaries.Keys] : [.. run.Binaries.Keys, Script],
        (target, directory, emit) => target == Script ? MeasureScriptAsync(emit) : MeasureBuildAsync(target, directory, emit));

    private static string Label(int nodes, int length) => $"{nodes} {(nodes == 1 ? "node" : "nodes")}, {length:N0} iterations";

    private static string ThroughputRow(int nodes, int length) => $"throughput (jobs/s), {Label(nodes, length)}";

    /// <returns>The seconds per job.</returns>
    private static async Task<double> TimeJobsAsync(PublishedCluster cluster, int jobs, int length)
    {
        (byte[] Body, int Jobs)[] requests =
        [
            .. Enumerable.Range(0, jobs)
                .Select(job => ($"{job}", (ulong)length))
                .Chunk(JobsPerRequest)
                .Select(chunk => (JobClient.EncodeBatch(chunk), chunk.Length)),
        ];
        using var client = new JobClient(cluster.Urls[cluster.Leader]);
        long expected = await CountCompletedAsync(cluster) + jobs;
        long startedAt = Stopwatch.GetTimestamp();
        foreach ((byte[] body, int count) in requests)
        {
            await client.EnqueueBatchAsync(0, body, count);
        }

        while (await CountCompletedAsync(cluster) < expected)
        {
            if (Stopwatch.GetElapsedTime(startedAt) > MaxDuration)
            {
                throw new InvalidOperationException($"The jobs of {length} iterations were not completed.");
            }

            await Task.Delay(PollInterval);
        }

        return Stopwatch.GetElapsedTime(startedAt).TotalSeconds / jobs;
    }

    private static async Task<long> CountCompletedAsync(PublishedCluster cluster) =>
        (await cluster.ReadStatusAsync(cluster.Leader)).Queue.Completed;

    private async Task MeasureBuildAsync(string target, string directory, Action<string, double> emit)
    {
        foreach (int nodes in ClusterSizes)
        {
            using PublishedCluster cluster =
                await PublishedCluster.StartAsync(run.Binaries[target], $"{directory}/{nodes}", nodes);

            // A node is ready for jobs up to a second before it computes them.
            await TimeJobsAsync(cluster, JobsPerRequest, length: 1_000);
            Dictionary<int, double> seconds = [];
            foreach (int length in Lengths)
            {
                seconds[length] = await TimeJobsAsync(cluster, CountJobs(length, IterationsPerCore), length);
                emit(ThroughputRow(nodes, length), 1 / seconds[length]);
            }

            double secondsPerIteration = seconds[Lengths[^1]] / Lengths[^1];
            foreach (int length in Lengths[1..^1])
            {
                double ideal = seconds[Lengths[0]] + ((length - Lengths[0]) * secondsPerIteration);
                emit($"share of the ideal, {Label(nodes, length)}", ideal / seconds[length]);
            }
        }
    }

    private async Task MeasureScriptAsync(Action<string, double> emit)
    {
        foreach (int length in Lengths)
        {
            string rate = await Subprocess.RunAsync(
                "/usr/bin/python3", "bench/Peers/chains_script.py", $"{CountJobs(length, ScriptIterationsPerCore)}", $"{length}");
            foreach (int nodes in ClusterSizes)
            {
                emit(ThroughputRow(nodes, length), double.Parse(rate, CultureInfo.InvariantCulture));
            }
        }
    }

    private int CountJobs(int length, long iterationsPerCore) =>
        (int)Math.Min(MaxJobs, iterationsPerCore * Environment.ProcessorCount / length) / (run.IsQuick ? 8 : 1);
}
