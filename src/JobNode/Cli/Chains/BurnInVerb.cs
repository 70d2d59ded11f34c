using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Hashing.Diagnostics;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary><c>jobnode burnin</c>: hashes on every core and GPU for a while, to find those that miscalculate.</summary>
internal static class BurnInVerb
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromMilliseconds(100);

    public static Verb Create()
    {
        var verb = new Verb(
            "burnin",
            "Test this machine for cores and GPUs that miscalculate.",
            "jobnode burnin --for 1h");
        Option<TimeSpan?> duration = verb.Define(
            Flags.Duration("--for", "How long to run (default 10m). Stops at the first wrong result.", needsUnit: true));
        var gpu = GpuFlag.DefineForTest(verb);
        verb.DefineJson("Print a line of JSON: {\"seconds\", \"cores\": [{\"core\", \"chains\", \"wrong\"}], "
            + "\"gpus\": [{\"gpu\", \"name\", \"chains\", \"error\"}]}.");
        return verb.WithAction(async (parsed, cancellation) =>
        {
            using GpuPool gpus = gpu.Open(parsed, usesCluster: false, cancellation);
            return await RunAsync(parsed, parsed.GetValue(duration) ?? TimeSpan.FromMinutes(10), gpus, cancellation);
        });
    }

    private static async Task<int> RunAsync(ParseResult parsed, TimeSpan duration, GpuPool pool, CancellationToken cancellation)
    {
        KernelCatalog kernel = LocalHasher.CreateKernel();
        IReadOnlyList<Gpu> gpus = await pool.PrepareAllAsync();
        if (pool.Choice.IsForced && pool.ListingFailure is not null)
        {
            throw new CliException("nothing was tested. Repair the GPU's driver, or add --gpu off.");
        }

        long startedAt = parsed.Time.GetTimestamp();
        Task<BurnInReport> test = TestAsync(parsed.Time, kernel, gpus, duration, cancellation);
        BurnInReport report = await parsed.WithProgressAsync("burn-in", duration.TotalSeconds, async progress =>
        {
            while (await Task.WhenAny(test, Task.Delay(ProgressInterval, parsed.Time, CancellationToken.None)) != test)
            {
                progress.Value = parsed.Time.GetElapsedTime(startedAt).TotalSeconds;
            }

            return await test;
        });
        await parsed.WriteAsync(Describe(report), report, CliJson.Default.BurnInReport);
        if (report.Cores.Any(IsFaulty) || report.Gpus.Any(IsFaulty))
        {
            return ExitCode.Failed;
        }

        return cancellation.IsCancellationRequested ? ExitCode.Interrupted : 0;
    }

    /// <summary>Tests the cores and the GPUs together, as a lock loads them, until the first of them fails.</summary>
    private static async Task<BurnInReport> TestAsync(
        TimeProvider time, KernelCatalog kernel, IReadOnlyList<Gpu> gpus, TimeSpan duration, CancellationToken cancellation)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        long startedAt = time.GetTimestamp();
        Task<TestedCore[]> cores = StopIfAsync(BurnIn.RunAsync(kernel, duration, stop.Token), all => all.Any(IsFaulty));
        TestedGpu[] tested = await Task.WhenAll(
            gpus.Select(gpu => StopIfAsync(GpuBurnIn.RunAsync(gpu, kernel, duration, stop.Token), IsFaulty)));
        TestedCore[] testedCores = await cores;
        return new BurnInReport(time.GetElapsedTime(startedAt).TotalSeconds, testedCores, tested);

        async Task<T> StopIfAsync<T>(Task<T> test, Func<T, bool> hasFailed)
        {
            T result = await test;
            if (hasFailed(result))
            {
                await stop.CancelAsync();
            }

            return result;
        }
    }

    private static bool IsFaulty(TestedCore core) => core.Wrong > 0;

    private static bool IsFaulty(TestedGpu gpu) => gpu.Error is not null;

    private static string Describe(BurnInReport report)
    {
        long chains = report.Cores.Sum(core => core.Chains) + report.Gpus.Sum(gpu => gpu.Chains);
        string gpus = report.Gpus.Count == 0 ? "" : $" and {HumanFormat.Count(report.Gpus.Count, "GPU")}";
        string summary = $"{HumanFormat.Count(chains, "chain")} on {HumanFormat.Count(report.Cores.Count, "core")}{gpus} in "
            + HumanFormat.Duration(report.Seconds);
        string[] faulty = [.. report.Cores.Where(IsFaulty).Select(core => $"{core.Core}")];
        if (faulty.Length > 0)
        {
            return $"""
                WRONG: {(faulty.Length == 1 ? "core" : "cores")} {HumanFormat.List(faulty)} miscalculated, after {summary}.
                Do not run jobs on this machine until you have fixed any overheating or overclocking, or replaced the CPU.
                """;
        }

        if (report.Gpus.FirstOrDefault(IsFaulty) is { } failed)
        {
            return $"""
                WRONG: GPU {failed.Gpu} ({failed.Name}) has failed, after {summary}: {failed.Error}.
                Use --gpu off until you have fixed any overheating or overclocking, or replaced the driver or the GPU.
                """;
        }

        return $"Right: {summary}, without a wrong result.";
    }
}
