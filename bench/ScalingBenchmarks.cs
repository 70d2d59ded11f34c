using System.Diagnostics;
using System.Globalization;
using JobNode.Api;
using JobNode.Settings;
using JobNode.Tests.Processes;

namespace JobNode.Bench;

/// <summary>Benchmarks of a jobnode cluster that scales out.</summary>
internal sealed class ScalingBenchmarks(BenchRun run)
{
    private const ulong ShortJob = 1_000;
    private const ulong EndlessJob = 1_000_000_000_000;
    private const int JobsPerRequest = 2_000;

    public Task<string> AddNodesAsync() => run.MeasureAsync(
        """
        A node with one hash thread gets three times as many long jobs as it has lanes. Compute-only nodes then join,
        doubling the cluster three times. Utilization is busy lanes / min(lanes, jobs).
        """,
        AddNodesAsync);

    public Task<string> ConnectWorkersAsync() => run.MeasureAsync(
        """
        Three voters serve simulated workers, which use real connections but do not hash. CPU time is the total of the
        voters. Reconnect time runs from `kill -9` of the leader until every worker has received a message from the new one.
        """,
        ConnectWorkersAsync);

    private async Task AddNodesAsync(string target, string directory, Action<string, double> emit)
    {
        PublishedCluster cluster = await PublishedCluster.StartAsync(run.Binaries[target], directory, 1, new()
        {
            ["JOBNODE_THREADS"] = "1",
            ["JOBNODE_VERIFY"] = "0",
        });
        MemberStatus first;
        while ((first = (await cluster.ReadStatusAsync(cluster.Leader)).Nodes[0]).Lanes == 0)
        {
            await Task.Delay(50);
        }

        int jobs = 3 * first.Lanes;
        ulong length = (ulong)(run.Profile.SpreadTime.TotalSeconds * first.IterationsPerSecond / jobs);
        using var client = new JobClient(cluster.Urls);
        await client.EnqueueAsync([.. Enumerable.Repeat(length, jobs)]);
        int moved = 0;
        for (int nodes = 1; nodes <= 8; nodes *= 2)
        {
            Dictionary<string, int> before =
                (await cluster.ReadStatusAsync(cluster.Leader)).Nodes.ToDictionary(node => node.Id, node => node.JobsHeld);
            for (int missing = nodes - before.Count; missing > 0; missing--)
            {
                cluster.AddWorker();
            }

            while ((await cluster.ReadStatusAsync(cluster.Leader)).Nodes.Count < nodes)
            {
                await Task.Delay(50);
            }

            await Task.Delay(TimeSpan.FromSeconds(5));
            MemberStatus[] after = [.. (await cluster.ReadStatusAsync(cluster.Leader)).Nodes];
            moved += after.Sum(node => Math.Max(0, before.GetValueOrDefault(node.Id) - node.JobsHeld));
            emit(
                $"utilization 5 s after the join, {HumanFormat.Count(nodes, "node")}",
                after.Sum(node => node.LanesBusy) / (double)Math.Min(jobs, after.Sum(node => node.Lanes)));
        }

        emit("running jobs migrated", moved);
        for (int done = 0; done < jobs; done += (await client.PullAsync(0, 1000)).Count)
        {
            await Task.Delay(250);
        }

        // The first iteration hashes the upload on the receiving node, and the metric excludes it.
        double computed = await SumIterationsAsync(cluster);
        emit("iterations recomputed", computed - (jobs * (length - 1.0)));
    }

    private async Task ConnectWorkersAsync(string target, string directory, Action<string, double> emit)
    {
        foreach (int count in run.Profile.WorkerCounts)
        {
            string label = $"{count:N0} workers";
            PublishedCluster cluster = await PublishedCluster.StartAsync(
                run.Binaries[target], Path.Combine(directory, $"{count}"), 3, new()
                {
                    ["JOBNODE_THREADS"] = "0",
                    ["JOBNODE_VERIFY"] = "0",
                });
            await Task.Delay(run.Profile.SettleTime);
            double idle = await MeasureCpuAsync(cluster);
            await using var workers = new SimulatedWorkers(count, [.. cluster.ClusterAddresses.Select(address => $"{address}")]);
            await workers.WaitUntilConnectedAsync();
            await Task.Delay(run.Profile.SettleTime);
            double busy = await MeasureCpuAsync(cluster);
            emit($"CPU time per idle worker (μs/s), {label}", (busy - idle) / count);
            emit($"resident memory of the leader (MB), {label}", cluster.Servers[cluster.Leader].ResidentBytes / 1e6);

            using var client = new JobClient(cluster.Urls[cluster.Leader]);
            long begin = Stopwatch.GetTimestamp();
            long sent = 0;
            for (; Stopwatch.GetElapsedTime(begin) < run.Profile.LaneTime; sent += JobsPerRequest)
            {
                await client.EnqueueAsync([.. Enumerable.Repeat(ShortJob, JobsPerRequest)]);
            }

            while (workers.JobsDone < sent)
            {
                await Task.Delay(10);
            }

            emit($"dispatch throughput (jobs/s), {label}", sent / Stopwatch.GetElapsedTime(begin).TotalSeconds);
            await client.EnqueueAsync([.. Enumerable.Repeat(EndlessJob, count)]);
            await cluster.WaitUntilReadyAsync();
            cluster.Kill(cluster.Leader);
            begin = Stopwatch.GetTimestamp();
            await workers.WaitUntilConnectedAsync(oldLeader: $"{cluster.ClusterAddresses[cluster.Leader]}");
            emit($"reconnect time (ms), {label}", Stopwatch.GetElapsedTime(begin).TotalMilliseconds);
            ServerProcess.KillAll();
        }
    }

    /// <returns>CPU time of all voters, in microseconds per second.</returns>
    private async Task<double> MeasureCpuAsync(PublishedCluster cluster)
    {
        double before = cluster.CpuMicroseconds;
        long begin = Stopwatch.GetTimestamp();
        await Task.Delay(4 * run.Profile.LaneTime);
        return (cluster.CpuMicroseconds - before) / Stopwatch.GetElapsedTime(begin).TotalSeconds;
    }

    private static async Task<double> SumIterationsAsync(PublishedCluster cluster) =>
        (await Task.WhenAll(cluster.Urls.Select((_, node) => cluster.ReadAsync(node, "/metrics"))))
            .SelectMany(metrics => metrics.Split('\n'))
            .Where(line => line.StartsWith("jobnode_iterations_total", StringComparison.Ordinal))
            .Sum(line => double.Parse(line.Split(' ')[1], CultureInfo.InvariantCulture));
}
