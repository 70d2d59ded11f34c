using System.Globalization;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Settings.Text;

namespace JobNode.Bench;

/// <summary>Benchmarks of a jobnode cluster that scales out.</summary>
internal sealed class ScalingBenchmarks(BenchRun run)
{
    public Task<string> AddNodesAsync() => run.MeasureAsync(
        """
        A node with one hash thread gets three times as many long jobs as it has lanes. Compute-only nodes then join,
        doubling the cluster three times. Utilization is busy lanes / min(lanes, jobs).
        """,
        AddNodesAsync);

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

    private static async Task<double> SumIterationsAsync(PublishedCluster cluster) =>
        (await Task.WhenAll(cluster.Urls.Select((_, node) => cluster.ReadAsync(node, "/metrics"))))
            .SelectMany(metrics => metrics.Split('\n'))
            .Where(line => line.StartsWith("jobnode_iterations_total", StringComparison.Ordinal))
            .Sum(line => double.Parse(line.Split(' ')[1], CultureInfo.InvariantCulture));
}
