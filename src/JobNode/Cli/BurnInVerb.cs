using System.CommandLine;
using JobNode.Hashing;
using JobNode.Membership;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary><c>jobnode burnin</c>.</summary>
internal static class BurnInVerb
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    public static Verb Create() => new Verb(
        "burnin",
        "Find out whether a core of this machine miscalculates.",
        "jobnode burnin --for 1h")
    {
        Flags.Time("--for", "How long to compute (default 10m). The first wrong result ends it.", needsUnit: true),
        Flags.Switch("--json", "Print a line of JSON: {\"seconds\", \"cores\": [{\"core\", \"chains\", \"wrong\"}]}."),
    }
    .Runs(RunAsync);

    private static async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellation)
    {
        TimeSpan time = parsed.GetValue<TimeSpan?>("--for") ?? TimeSpan.FromMinutes(10);
        ChainKernel kernel = OwnLanes.CreateKernel();
        long begin = parsed.Time.GetTimestamp();
        Task<TestedCore[]> test = BurnIn.RunAsync(kernel, time, cancellation);
        await parsed.WithProgressAsync("burn-in", time.TotalSeconds, async progress =>
        {
            while (await Task.WhenAny(test, Task.Delay(Pause, parsed.Time, CancellationToken.None)) != test)
            {
                progress.Value = parsed.Time.GetElapsedTime(begin).TotalSeconds;
            }

            return await test;
        });
        var report = new BurnInReport(parsed.Time.GetElapsedTime(begin).TotalSeconds, await test);
        await parsed.WriteAsync(Describe(report), report, CliJson.Default.BurnInReport);
        return report.Cores.Any(core => core.Wrong > 0) ? ExitCode.Failed
            : cancellation.IsCancellationRequested ? ExitCode.Interrupted
            : 0;
    }

    private static string Describe(BurnInReport report)
    {
        string all = $"{Figures.Count(report.Cores.Sum(core => core.Chains), "chain")} on "
            + $"{Figures.Count(report.Cores.Count, "core")} in {Figures.Duration(report.Seconds)}";
        string[] wrong = [.. report.Cores.Where(core => core.Wrong > 0).Select(core => $"{core.Core}")];
        return wrong.Length == 0
            ? $"Right: {all}, without a wrong result."
            : $"""
                WRONG: core {string.Join(" and core ", wrong)} miscalculated, after {all}.
                This machine should not compute jobs until its processor is replaced, or no longer too hot or overclocked.
                """;
    }
}
