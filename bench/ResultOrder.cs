using System.Globalization;

namespace JobNode.Bench;

/// <summary>Compares the mean time to a result in a batch with that of the optimal order, shortest job first.</summary>
internal static class ResultOrder
{
    private const int Seed = 1;

    public static async Task<string> RunAsync(IReadOnlyDictionary<string, string> binaries, BenchProfile profile, string directory)
    {
        TimeSpan duration = 3 * profile.LoadTime;
        var experiment = new Experiment(profile.Rounds, directory, [.. binaries.Keys]);
        await experiment.RunAsync(async (target, runDir, emit) =>
        {
            Cluster cluster = await Cluster.StartAsync(
                binaries[target], runDir, 1, new Dictionary<string, string> { ["JOBNODE_THREADS"] = "1" });
            (int lanes, double speed) = await ReadCapacityAsync(cluster);
            using var client = new JobClient(cluster.Nodes);
            foreach (string kind in (string[])["equal", "mixed"])
            {
                var random = new Random(Seed);
                List<ulong> sizes = [];
                for (double left = speed * duration.TotalSeconds; left > 0; left -= sizes[^1])
                {
                    sizes.Add(kind == "equal" ? 2_000_000 : (ulong)(1_100_000 * Math.Pow(6, random.NextDouble())));
                }

                double[] completions = await TimeJobsAsync(client, sizes, 10 * duration);
                double mean = completions.Average() / completions.Max();
                double optimal = OptimalMeanShare(sizes, lanes);
                emit($"mean time to a result divided by the optimum, {kind} jobs", mean / optimal);
                emit($"mean time to a result as a share of the batch's time, {kind} jobs", mean);
                emit($"the same in the optimal order, {kind} jobs", optimal);
                emit($"first result as a share of the batch's time, {kind} jobs", completions.Min() / completions.Max());
            }
        });
        return experiment.ToTable() + $"""

            A node with one hash thread gets a batch of about {duration.TotalSeconds:0} s in one call: equal jobs of 2 million
            iterations, or mixed ones of 1.1 to 6.6 million. The optimum is computed: shortest job first on as many lanes. Both
            are shares of the time for the whole batch, so the machine's speed cancels out. A ratio of 1.00 is optimal. It can be
            slightly lower, because the optimum's batch time assumes that no lane is idle at the end.
            """;
    }

    /// <summary>Waits until the leader knows the lanes and the speed of its node.</summary>
    private static async Task<(int Lanes, double Speed)> ReadCapacityAsync(Cluster cluster)
    {
        for (int attempt = 0; attempt < 100; attempt++)
        {
            if ((await cluster.ReadLeaderStatusAsync()).Nodes is [{ IterationsPerSecond: > 0 } node])
            {
                return ((int)node.Lanes, (double)node.IterationsPerSecond);
            }

            await Task.Delay(100);
        }

        throw new InvalidOperationException("The node does not report its speed.");
    }

    /// <returns>Seconds from sending the batch to the completion of each job.</returns>
    private static async Task<double[]> TimeJobsAsync(JobClient client, List<ulong> sizes, TimeSpan timeout)
    {
        DateTimeOffset begin = DateTimeOffset.UtcNow;
        await client.EnqueueAsync(sizes);
        List<double> completions = [];
        while (completions.Count < sizes.Count)
        {
            if (DateTimeOffset.UtcNow - begin > timeout)
            {
                throw new InvalidOperationException($"Only {completions.Count} of {sizes.Count} jobs have a result.");
            }

            await Task.Delay(250);
            completions.AddRange((await client.PullAsync(0, 1000)).Select(
                job => (DateTimeOffset.Parse(job.CompletedAt, CultureInfo.InvariantCulture) - begin).TotalSeconds));
        }

        return [.. completions];
    }

    /// <summary>The mean completion time with the shortest job first, as a share of the time that the lanes need for
    /// all.</summary>
    private static double OptimalMeanShare(List<ulong> sizes, int lanes)
    {
        // In ascending order, the lanes become free in turn.
        double[] busyUntil = new double[lanes];
        double sum = 0;
        foreach ((int job, ulong size) in sizes.Order().Index())
        {
            busyUntil[job % lanes] += size;
            sum += busyUntil[job % lanes];
        }

        return sum / sizes.Count / busyUntil.Average();
    }
}
