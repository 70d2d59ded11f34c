using System.Diagnostics;
using JobNode.Api;
using JobNode.Settings;

namespace JobNode.Bench;

/// <summary>Benchmarks of clusters that grow.</summary>
/// <param name="binaries">Paths, by the names of the sides.</param>
/// <param name="profile">How long to measure.</param>
internal sealed class ScalingBenchmarks(IReadOnlyDictionary<string, string> binaries, BenchProfile profile)
{
    private const ulong ShortJob = 1_000;
    private const ulong EndlessJob = 1_000_000_000_000;
    private const int JobsPerRequest = 2_000;

    /// <summary>Doubles the number of nodes three times, with three times as many jobs as one node has lanes.</summary>
    public async Task AddNodesAsync(string target, string directory, Action<string, double> emit)
    {
        Cluster cluster = await Cluster.StartAsync(binaries[target], directory, 1, new Dictionary<string, string>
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
        ulong length = (ulong)(profile.SpreadTime.TotalSeconds * first.IterationsPerSecond / jobs);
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
            MemberStatus[] after = [.. (await cluster.ReadLeaderStatusAsync()).Nodes];
            moved += after.Sum(node => Math.Max(0, before.GetValueOrDefault(node.Id) - node.JobsHeld));
            emit(
                $"share of the lanes busy 5 s after a join, or of the jobs if there are fewer, {HumanFormat.Count(nodes, "node")}",
                after.Sum(node => node.LanesBusy) / (double)Math.Min(jobs, after.Sum(node => node.Lanes)));
        }

        emit("running jobs that were moved", moved);
        for (int done = 0; done < jobs; done += (await client.PullAsync(0, 1000)).Count)
        {
            await Task.Delay(250);
        }

        // The first iteration of a job is done where it is received.
        double computed = await cluster.SumIterationsAsync();
        emit("iterations lost, because another node had to repeat them", computed - (jobs * (length - 1.0)));
    }

    /// <summary>Measures what workers cost the voters. They are simulated, but their connections are real.</summary>
    public async Task ConnectWorkersAsync(string target, string directory, Action<string, double> emit)
    {
        foreach (int count in profile.WorkerCounts)
        {
            string label = $"{count:N0} workers";
            Cluster cluster = await Cluster.StartAsync(
                binaries[target], Path.Combine(directory, $"{count}"), 3, new Dictionary<string, string>
                {
                    ["JOBNODE_THREADS"] = "0",
                    ["JOBNODE_VERIFY"] = "0",
                });
            await Task.Delay(profile.SettleTime);
            double idle = await MeasureCpuAsync(cluster);
            await using var workers = new SimulatedWorkers(count, cluster.ClusterAddresses);
            await workers.WaitUntilConnectedAsync();
            await Task.Delay(profile.SettleTime);
            double busy = await MeasureCpuAsync(cluster);
            emit($"processor time for an idle worker in us per second, {label}", (busy - idle) / count);
            emit($"resident memory of the leader in MB, {label}", cluster.ResidentBytesOf(cluster.Leader) / 1e6);

            using var client = new JobClient(cluster.Nodes[cluster.Leader]);
            long begin = Stopwatch.GetTimestamp();
            long sent = 0;
            for (; Stopwatch.GetElapsedTime(begin) < profile.LaneTime; sent += JobsPerRequest)
            {
                await client.EnqueueAsync([.. Enumerable.Repeat(ShortJob, JobsPerRequest)]);
            }

            while (workers.JobsDone < sent)
            {
                await Task.Delay(10);
            }

            emit($"jobs handed out per second, {label}", sent / Stopwatch.GetElapsedTime(begin).TotalSeconds);
            await client.EnqueueAsync([.. Enumerable.Repeat(EndlessJob, count)]);
            await cluster.WaitUntilReadyAsync();
            cluster.Kill(cluster.Leader);
            begin = Stopwatch.GetTimestamp();
            await workers.WaitUntilConnectedAsync(oldLeader: cluster.ClusterAddresses[cluster.Leader]);
            emit(
                $"from kill -9 of the leader until all work for the next one in ms, {label}",
                Stopwatch.GetElapsedTime(begin).TotalMilliseconds);
            ServerProcess.KillAll();
        }
    }

    /// <returns>Microseconds per second.</returns>
    private async Task<double> MeasureCpuAsync(Cluster cluster)
    {
        double before = cluster.CpuMicroseconds;
        long begin = Stopwatch.GetTimestamp();
        await Task.Delay(4 * profile.LaneTime);
        return (cluster.CpuMicroseconds - before) / Stopwatch.GetElapsedTime(begin).TotalSeconds;
    }
}
