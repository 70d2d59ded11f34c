using System.Diagnostics;
using JobNode.Api;
using JobNode.Client.Settings;
using JobNode.Harness;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Hosting;
using JobNode.Settings;

namespace JobNode.Bench.Peers;

/// <summary>Measures how much of a device's speed a node without hash threads turns into results.</summary>
internal static class GpuBacklog
{
    private const int JobsPerRequest = 10_000;

    /// <param name="run">The settings.</param>
    /// <param name="choice">The devices, or null for a simulated one.</param>
    public static Task<string> RunAsync(BenchRun run, string? choice)
    {
        int jobs = run.IsQuick ? 40_000 : 200_000;
        string node = choice is null
            ? $"""
                **The device is simulated:** {SimulatedDriver.Lanes:N0} lanes of {SimulatedDriver.LaneRate:N0} iterations a
                second, behind the real runner. That node runs inside the benchmark, without native compilation, so its CPU time
                includes the client's.
                """
            : "The node's CPU time leaves out that of the driver's process.";
        string method = $"""
            A node with `--threads 0 --gpu` gets {jobs:N0} equal jobs. The time is from the first enqueue to the last result.
            {node}
            """;
        return run.MeasureAsync(method, [run.Binaries.Keys.First()], async (_, directory, emit) =>
        {
            foreach (ulong iterations in run.IsQuick ? [1_000_000] : (ulong[])[1_000_000, 10_000_000])
            {
                string own = Directory.CreateDirectory(Path.Join(directory, $"{iterations}")).FullName;
                (double share, double cores) = await (choice is null
                    ? MeasureSimulatedAsync(own, jobs, iterations)
                    : MeasureRealAsync(run.Binary, choice, own, jobs, iterations));
                emit($"{iterations:0e0} iterations, to the kernel", share);
                emit($"{iterations:0e0} iterations, cores used", cores);
            }
        });
    }

    private static async Task<(double Share, double Cores)> MeasureRealAsync(
        string binary, string choice, string directory, int jobs, ulong iterations)
    {
        using PublishedCluster cluster = await PublishedCluster.StartAsync(
            binary, directory, 1, new() { ["JOBNODE_THREADS"] = "0", ["JOBNODE_GPU"] = choice });
        return await MeasureAsync(cluster.Urls[0], () => cluster.CpuMicroseconds, jobs, iterations);
    }

    private static async Task<(double Share, double Cores)> MeasureSimulatedAsync(string directory, int jobs, ulong iterations)
    {
        var options = new NodeOptions
        {
            DataDirectory = directory,
            Listen = new HostPort("127.0.0.1", FreePorts.Take(1)[0]),
            ClusterListen = new HostPort("127.0.0.1", FreePorts.Take(1)[0]),
            Threads = 0,
            Gpus = GpuChoice.Auto,
            StartGpuDriver = _ => new SimulatedDriver(),
        };
        using var stop = new CancellationTokenSource();
        Task node = NodeHost.RunAsync(options, stop.Token);
        try
        {
            var url = new Uri($"http://{options.Listen}");
            return await MeasureAsync(url, () => Environment.CpuUsage.TotalTime.TotalMicroseconds, jobs, iterations);
        }
        finally
        {
            await stop.CancelAsync();
            await node;
        }
    }

    private static async Task<(double Share, double Cores)> MeasureAsync(
        Uri node, Func<double> cpuMicroseconds, int jobs, ulong iterations)
    {
        using var http = new HttpClient { BaseAddress = node };
        double rate = (await AwaitStatusAsync(http, status => status.IterationsPerSecond > 0, seconds: 120)).IterationsPerSecond;
        using var client = new JobClient(node);
        byte[] batch = JobClient.EncodeBatch(Enumerable.Repeat(("a", iterations), JobsPerRequest));
        double cpuBefore = cpuMicroseconds();
        var clock = Stopwatch.StartNew();
        for (int sent = 0; sent < jobs; sent += JobsPerRequest)
        {
            await client.EnqueueBatchAsync(0, batch, JobsPerRequest);
        }

        double ideal = jobs * (double)iterations / rate;
        await AwaitStatusAsync(http, status => status.Queue.Completed == jobs, seconds: 60 + (3 * ideal));
        return (ideal / clock.Elapsed.TotalSeconds, (cpuMicroseconds() - cpuBefore) / clock.Elapsed.TotalMicroseconds);
    }

    private static async Task<ClusterStatus> AwaitStatusAsync(HttpClient http, Func<ClusterStatus, bool> isDone, double seconds)
    {
        string last = "";
        for (var clock = Stopwatch.StartNew(); clock.Elapsed.TotalSeconds < seconds; await Task.Delay(200))
        {
            try
            {
                ClusterStatus status = (await http.GetFromJsonAsync("/status", ApiJson.Default.ClusterStatus))!;
                if (isDone(status))
                {
                    return status;
                }

                last = status.Verdict.Headline;
            }
            catch (HttpRequestException error)
            {
                last = error.Message;
            }
        }

        throw new TimeoutException($"The node has not finished after {seconds:0} s: {last}");
    }

    /// <summary>
    /// Takes as long as a device would. Its results are right, since the runner samples them. All jobs have the same chain, so
    /// the CPU computes each piece of it once.
    /// </summary>
    private sealed class SimulatedDriver : IGpuDriver
    {
        public const int Lanes = 133 * OpenClDriver.GroupLanes;
        public const double LaneRate = 250_000;

        private readonly KernelCatalog _cpu = KernelCatalog.Create(null);
        private readonly List<(ChainLanes Lanes, Dictionary<GpuLane, GpuLane> Ends)> _kernels = [];

        public GpuInfo[] ListDevices() => [new(0, "simulated", IsCpu: false, IsNvidia: false, Lanes / OpenClDriver.GroupLanes)];

        public int Build(int device, string source)
        {
            _kernels.Add((_cpu.CreateLanes(HashFunction.All.Single(each => source == GpuKernel.SourceOf(each, "plain"))), []));
            return _kernels.Count - 1;
        }

        public double Run(int kernel, Memory<GpuLane> lanes, uint stepsPerLaunch)
        {
            var clock = Stopwatch.StartNew();
            (ChainLanes cpu, Dictionary<GpuLane, GpuLane> ends) = _kernels[kernel];
            ulong maxSteps = 0;
            foreach (ref GpuLane lane in lanes.Span)
            {
                maxSteps = Math.Max(maxSteps, lane.Steps);
                if (!ends.TryGetValue(lane, out GpuLane end))
                {
                    ChainPiece[] piece = [new(lane.Digest, 0, lane.Steps, cpu.Function.Kind)];
                    cpu.AdvancePieces(piece, lane.Steps);
                    end = new GpuLane(piece[0].Digest, 0);
                    ends.Add(lane, end);
                }

                lane = end;
            }

            double seconds = maxSteps / LaneRate * Math.Ceiling((double)lanes.Length / Lanes);
            Thread.Sleep(TimeSpan.FromSeconds(Math.Max(0, seconds - clock.Elapsed.TotalSeconds)));
            return seconds;
        }

        public void Dispose()
        {
        }
    }
}
