using System.Diagnostics;
using JobNode.Api;
using JobNode.Membership;
using JobNode.Settings;

namespace JobNode.Bench;

/// <summary>Benchmarks of clusters that grow.</summary>
/// <param name="binaries">Paths, by the names of the sides.</param>
/// <param name="pace">How long to measure.</param>
internal sealed class Growth(IReadOnlyDictionary<string, string> binaries, Pace pace)
{
    private const ulong ShortJob = 1_000;
    private const ulong EndlessJob = 1_000_000_000_000;
    private const int JobsPerCall = 2_000;

    /// <summary>Doubles the number of nodes three times, with three times as many jobs as one node has lanes.</summary>
    public async Task AddNodesAsync(string side, string folder, Action<string, double> note)
    {
        Cluster cluster = await Cluster.StartAsync(binaries[side], folder, 1, new Dictionary<string, string>
        {
            ["JOBNODE_THREADS"] = "1",
            ["JOBNODE_VERIFY"] = "0",
        });
        MemberStatus first;
        while ((first = (await cluster.ReadLeaderStatusAsync()).Nodes[0]).Lanes == 0)
        {
            await Task.Delay(50);
        }

        int jobs = 3 * first.Lanes;
        ulong length = (ulong)(pace.Spread.TotalSeconds * first.IterationsPerSecond / jobs);
        using var client = new JobClient(cluster.Nodes);
        await client.EnqueueAsync([.. Enumerable.Repeat(length, jobs)]);
        int moved = 0;
        for (int nodes = 1; nodes <= 8; nodes *= 2)
        {
            Dictionary<string, int> before =
                (await cluster.ReadLeaderStatusAsync()).Nodes.ToDictionary(node => node.Id, node => node.JobsHeld);
            for (int missing = nodes - before.Count; missing > 0; missing--)
            {
                cluster.AddWorker();
            }

            while ((await cluster.ReadLeaderStatusAsync()).Nodes.Count < nodes)
            {
                await Task.Delay(50);
            }

            await Task.Delay(TimeSpan.FromSeconds(5));
            MemberStatus[] now = [.. (await cluster.ReadLeaderStatusAsync()).Nodes];
            moved += now.Sum(node => Math.Max(0, before.GetValueOrDefault(node.Id) - node.JobsHeld));
            note(
                $"share of the lanes busy 5 s after a join, or of the jobs if there are fewer, {Figures.Count(nodes, "node")}",
                now.Sum(node => node.LanesBusy) / (double)Math.Min(jobs, now.Sum(node => node.Lanes)));
        }

        note("running jobs that were moved", moved);
        for (int done = 0; done < jobs; done += (await client.PullAsync(0, 1000)).Count)
        {
            await Task.Delay(250);
        }

        // The first iteration of a job is done where it is received.
        double computed = await cluster.SumIterationsAsync();
        note("iterations lost, because another node had to repeat them", computed - (jobs * (length - 1.0)));
    }

    /// <summary>Measures what workers cost the voters. They are simulated, but their connections are real.</summary>
    public async Task ConnectWorkersAsync(string side, string folder, Action<string, double> note)
    {
        foreach (int count in pace.Workers)
        {
            string cell = $"{count:N0} workers";
            Cluster cluster = await Cluster.StartAsync(
                binaries[side], Path.Combine(folder, $"{count}"), 3, new Dictionary<string, string>
                {
                    ["JOBNODE_THREADS"] = "0",
                    ["JOBNODE_VERIFY"] = "0",
                });
            await Task.Delay(pace.Settle);
            double idle = await MeasureProcessorAsync(cluster);
            await using var workers = new SimulatedWorkers(count, cluster.ClusterAddresses);
            await workers.UntilAllWorkAsync();
            await Task.Delay(pace.Settle);
            double busy = await MeasureProcessorAsync(cluster);
            note($"processor time for an idle worker in us per second, {cell}", (busy - idle) / count);
            note($"resident memory of the leader in MB, {cell}", cluster.ResidentBytesOf(cluster.Leader) / 1e6);

            using var client = new JobClient(cluster.Nodes[cluster.Leader]);
            long begin = Stopwatch.GetTimestamp();
            long sent = 0;
            for (; Stopwatch.GetElapsedTime(begin) < pace.Lanes; sent += JobsPerCall)
            {
                await client.EnqueueAsync([.. Enumerable.Repeat(ShortJob, JobsPerCall)]);
            }

            while (workers.JobsDone < sent)
            {
                await Task.Delay(10);
            }

            note($"jobs handed out per second, {cell}", sent / Stopwatch.GetElapsedTime(begin).TotalSeconds);
            await client.EnqueueAsync([.. Enumerable.Repeat(EndlessJob, count)]);
            await cluster.UntilReadyAsync();
            cluster.Kill(cluster.Leader);
            begin = Stopwatch.GetTimestamp();
            await workers.UntilAllWorkAsync(exceptFor: cluster.ClusterAddresses[cluster.Leader]);
            note(
                $"from kill -9 of the leader until all work for the next one in ms, {cell}",
                Stopwatch.GetElapsedTime(begin).TotalMilliseconds);
            Server.KillAll();
        }
    }

    /// <returns>Microseconds per second.</returns>
    private async Task<double> MeasureProcessorAsync(Cluster cluster)
    {
        double before = cluster.ProcessorMicroseconds;
        long begin = Stopwatch.GetTimestamp();
        await Task.Delay(4 * pace.Lanes);
        return (cluster.ProcessorMicroseconds - before) / Stopwatch.GetElapsedTime(begin).TotalSeconds;
    }
}
