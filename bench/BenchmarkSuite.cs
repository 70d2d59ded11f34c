using JobNode.Bench.Fleet;
using JobNode.Bench.Growth;
using JobNode.Bench.Micro;
using JobNode.Bench.Peers;
using JobNode.Harness;

namespace JobNode.Bench;

/// <summary>Runs benchmarks and updates their sections of the results page.</summary>
internal static class BenchmarkSuite
{
    /// <summary>In page order. Benchmarks that take a minute or more per round default to fewer rounds.</summary>
    private static readonly Benchmark[] Benchmarks =
    [
        new("folder", "A folder of files, compared with a hashlib script and sha512sum", 5, FolderRace.RunAsync),
        new("whole", "End-to-end throughput, compared with Python and Flask", 5, EndToEndJobs.RunAsync),
        new("lengths", "Jobs of every length, compared with a hashlib script", 3, run => new JobLengths(run).RunAsync()),
        new("order", "Mean completion time, compared with the optimal order", 3, ResultOrder.RunAsync),
        new("multibuffer", "Hashing on one core, compared with ipsec-mb and OpenSSL", 5, MultiBuffer.RunAsync),
        new("gpu", "Hashing on a GPU, compared with hashcat", 1, GpuRace.RunAsync),
        new("peers", "Enqueue throughput and latency, compared with other queues", 3, PeerComparison.RunAsync),
        new("enqueue", "CPU time per enqueue", 5, run => new ClusterBenchmarks(run).EnqueueAsync()),
        new("python", "Calls of the Python and JavaScript libraries, compared with bare HTTPS", 5, LibraryCalls.RunAsync),
        new("jobs", "End-to-end latency and throughput of small jobs", 5, run => new ClusterBenchmarks(run).RunEndToEndAsync()),
        new("allocations", "Allocations per request", 3, Allocations.RunAsync),
        new("clients", "Five thousand clients, compared with one", 3, ManyClients.RunAsync),
        new("growth", "Every route, at one and at ten times the state", 1, GrowthBenchmark.RunAsync),
        new("lanes", "Lane utilization", 3, run => new ClusterBenchmarks(run).FillLanesAsync()),
        new("urgent", "An urgent chain on a busy node, compared with an idle one", 5, UrgentChain.RunAsync),
        new("recheck", "A lone chain that is computed twice, compared with once", 5, RecheckedChain.RunAsync),
        new("lock", "A time lock on the cluster, compared with plain long jobs", 3, LockRate.RunAsync),
        new("failover", "Failover time", 5, run => new ClusterBenchmarks(run).KillLeadersAsync()),
        new("slowdisk", "Leader stability on slow disks", 1, run => new ClusterBenchmarks(run).CountElectionsAsync()),
        new("spread", "Rebalancing as nodes join", 1, run => new ScalingBenchmarks(run).AddNodesAsync()),
        new("fleet", "Thousands of simulated cores on one leader", 1, run => new FleetBenchmark(run).RunAsync()),
        new("estimates", "ETA accuracy", 3, EtaAccuracy.RunAsync),
        new("micro", "Microbenchmarks", 1, run => Task.Run(() => MicroBenchmarks.MeasureStateMachine(run))),

        // One section per instruction set, so that a run never overwrites figures that its CPU cannot produce.
        new("hash", $"Hash kernels on a CPU with {Machine.InstructionSet}", 1, MeasureKernelsAsync),
        new(
            "hashing",
            $"Hashing on a CPU with {Machine.InstructionSet}, compared with .NET",
            1,
            run => Task.Run(() => MicroBenchmarks.MeasureHashing(run)),
            Target: "bench-hashing"),
    ];

    /// <summary>These measure only the build under test, or code that is compiled into this program.</summary>
    private static readonly string[] SingleBuildBenchmarks =
        ["multibuffer", "gpu", "peers", "growth", "lock", "estimates", "micro", "hash", "hashing"];

    public static string[] Names => [.. Benchmarks.Select(benchmark => benchmark.Name)];

    /// <param name="binary">The binary to measure.</param>
    /// <param name="versus">Another build to compare with, or null. Comparisons are only printed, never saved.</param>
    /// <param name="peer">A command that starts another job server, or null.</param>
    /// <param name="isQuick">Whether this is only a smoke test.</param>
    /// <param name="only">Names of the benchmarks to run; empty for all.</param>
    /// <param name="kills">Leader kills per round, or null for the default.</param>
    /// <param name="rounds">Number of rounds, or null for each benchmark's default.</param>
    /// <param name="page">The Markdown file to update.</param>
    public static async Task RunAsync(
        string binary, string? versus, string? peer, bool isQuick, string[] only, int? kills, int? rounds, string page)
    {
        BenchProfile profile = isQuick ? BenchProfile.Quick : BenchProfile.Full;
        profile = profile with { Kills = kills ?? profile.Kills };

        // Not under /tmp, which may be a tmpfs, where fsync is free.
        string directory = Directory.CreateDirectory("artifacts/bench").FullName;
        Directory.Delete(directory, recursive: true);

        var binaries = new Dictionary<string, string> { [versus is null ? "jobnode" : "this build"] = binary };
        if (versus is not null)
        {
            binaries.Add($"{Path.GetFileName(versus)} {await Subprocess.RunAsync(versus, "--version")}", versus);
        }

        string environment = await Machine.DescribeAsync(page);
        string variables = string.Concat(
            isQuick ? " QUICK=1" : "",
            rounds is null ? "" : $" ROUNDS={rounds}",
            kills is null ? "" : $" KILLS={kills}",
            versus is null ? "" : $" VERSUS={versus}",
            peer is null ? "" : $" PEER=\"{peer}\"");
        List<string> sections = [];
        foreach (Benchmark benchmark in Benchmarks.Where(benchmark => only.Length == 0 || only.Contains(benchmark.Name)))
        {
            var run = new BenchRun(binaries, peer, profile, rounds ?? (isQuick ? 1 : benchmark.Rounds), directory);
            string body = await benchmark.RunAsync(run);
            if (versus is not null && SingleBuildBenchmarks.Contains(benchmark.Name))
            {
                body = $"**This benchmark cannot compare builds, so {versus} was not measured.**\n\n{body}";
            }

            string command = $"make {benchmark.Target ?? $"bench ONLY={benchmark.Name}"}{variables}";
            sections.Add($"{benchmark.Title}\n\nCommand: `{command}`.\n{environment}\n\n{body}");

            // Saved after every benchmark, so that an interrupted run keeps the finished ones.
            if (versus is null)
            {
                await ResultsPage.UpdateAsync(page, sections[^1], Benchmarks.Select(other => other.Title));
            }
        }

        sections.ForEach(section => Console.WriteLine($"\n## {section.Trim()}"));
        Console.WriteLine(versus is null ? $"\nbench: updated {page}" : "\nbench: comparisons with another build are not saved");
    }

    private static async Task<string> MeasureKernelsAsync(BenchRun run) => $"""
        The output of `jobnode bench hash`: medians of short, interleaved rounds on one thread.
        OpenSSL's version is {PeerVersions.OfOpenSsl()}.

        ```
        {await Subprocess.RunAsync(run.Binary, "bench", "hash")}
        ```
        """;

    /// <param name="Name">Selects it with <c>--only</c>.</param>
    /// <param name="Title">The heading of its section.</param>
    /// <param name="Rounds">The default number of rounds.</param>
    /// <param name="RunAsync">Returns the body of its section, in Markdown.</param>
    /// <param name="Target">Its own target in the Makefile, if it has one.</param>
    private sealed record Benchmark(
        string Name, string Title, int Rounds, Func<BenchRun, Task<string>> RunAsync, string? Target = null);
}
