using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Hashing.Diagnostics;
using JobNode.Hashing.Kernels;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary><c>jobnode burnin</c>: hashes on every core for a while, to find cores that miscalculate.</summary>
internal static class BurnInVerb
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromMilliseconds(100);

    public static Verb Create()
    {
        var verb = new Verb(
            "burnin",
            "Test this machine for cores that miscalculate.",
            "jobnode burnin --for 1h");
        Option<TimeSpan?> duration = verb.Define(
            Flags.Duration("--for", "How long to run (default 10m). Stops at the first wrong result.", needsUnit: true));
        verb.DefineJson("Print a line of JSON: {\"seconds\", \"cores\": [{\"core\", \"chains\", \"wrong\"}]}.");
        return verb.WithAction((parsed, cancellation) =>
            RunAsync(parsed, parsed.GetValue(duration) ?? TimeSpan.FromMinutes(10), cancellation));
    }

    private static async Task<int> RunAsync(ParseResult parsed, TimeSpan duration, CancellationToken cancellation)
    {
        KernelCatalog kernel = LocalHasher.CreateKernel();
        long startedAt = parsed.Time.GetTimestamp();
        Task<TestedCore[]> test = BurnIn.RunAsync(kernel, duration, cancellation);
        await parsed.WithProgressAsync("burn-in", duration.TotalSeconds, async progress =>
        {
            while (await Task.WhenAny(test, Task.Delay(ProgressInterval, parsed.Time, CancellationToken.None)) != test)
            {
                progress.Value = parsed.Time.GetElapsedTime(startedAt).TotalSeconds;
            }

            return await test;
        });
        var report = new BurnInReport(parsed.Time.GetElapsedTime(startedAt).TotalSeconds, await test);
        await parsed.WriteAsync(Describe(report), report, CliJson.Default.BurnInReport);
        if (report.Cores.Any(core => core.Wrong > 0))
        {
            return ExitCode.Failed;
        }

        return cancellation.IsCancellationRequested ? ExitCode.Interrupted : 0;
    }

    private static string Describe(BurnInReport report)
    {
        string summary = $"{HumanFormat.Count(report.Cores.Sum(core => core.Chains), "chain")} on "
            + $"{HumanFormat.Count(report.Cores.Count, "core")} in {HumanFormat.Duration(report.Seconds)}";
        string[] faulty = [.. report.Cores.Where(core => core.Wrong > 0).Select(core => $"{core.Core}")];
        if (faulty.Length == 0)
        {
            return $"Right: {summary}, without a wrong result.";
        }

        return $"""
            WRONG: {(faulty.Length == 1 ? "core" : "cores")} {HumanFormat.List(faulty)} miscalculated, after {summary}.
            Do not run jobs on this machine until you have fixed any overheating or overclocking, or replaced the CPU.
            """;
    }
}
