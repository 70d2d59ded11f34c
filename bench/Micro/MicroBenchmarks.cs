using BenchmarkDotNet.Columns;
using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Exporters;
using BenchmarkDotNet.Jobs;
using BenchmarkDotNet.Loggers;
using BenchmarkDotNet.Reports;
using BenchmarkDotNet.Running;
using BenchmarkDotNet.Toolchains.InProcess.Emit;
using JobNode.Bench.Peers;
using Perfolizer.Horology;

namespace JobNode.Bench.Micro;

/// <summary>Runs the BenchmarkDotNet benchmarks in process.</summary>
internal static class MicroBenchmarks
{
    private const string Method = """
        BenchmarkDotNet runs these on one thread, in process on the JIT rather than in the native binary. `Error` is half of the
        99.9% confidence interval. A row is marked as unreliable unless its error is below a tenth of its mean.
        """;

    /// <summary>
    /// A row ends once its error is below BenchmarkDotNet's default of 2%, or after about eight seconds. Fifty iterations bring
    /// the error below a tenth of the mean even if they deviate by a fifth.
    /// </summary>
    private static readonly Job Measurement = Job.Default
        .WithIterationTime(TimeInterval.FromMilliseconds(150))
        .WithUnrollFactor(1)
        .WithWarmupCount(5)
        .WithMinIterationCount(20)
        .WithMaxIterationCount(50);

    /// <returns>The method and the tables, in Markdown.</returns>
    public static string MeasureHashing(BenchRun run) => $"""
        {Method}

        The time per hash of a chain. `HashDataLoop` is the baseline: a loop over `SHA512.HashData` or `SHA256.HashData` that
        allocates nothing. `LoneChain` is a single job. `FullKernel` has a chain in every lane of one kernel, such as the four of
        `x4`, and its time is divided among them. `Ratio` compares each row with the baseline of its function.
        The baselines are those of .NET {Environment.Version}.
        On Linux, it calls OpenSSL, whose version is {PeerVersions.OfOpenSsl()}.

        {Measure<ChainBenchmark>(run)}

        The time to hash an upload. The baseline, `Platform`, is `SHA512.HashData`.

        {Measure<BodyHasherBenchmark>(run)}
        """;

    /// <returns>The method and the table, in Markdown.</returns>
    public static string MeasureStateMachine(BenchRun run) => $"""
        {Method}

        The state machine's time per job or snapshot.

        {Measure<JobsBenchmark>(run)}
        """;

    /// <summary>Runs BenchmarkDotNet's own command line, which leaves the results page alone.</summary>
    /// <returns>Whether no benchmark has failed.</returns>
    public static bool RunCommandLine(string[] arguments) => BenchmarkSwitcher.FromAssembly(typeof(MicroBenchmarks).Assembly)
        .Run([.. arguments, "--inProcess"], WithColumns(DefaultConfig.Instance))
        .All(HasSucceeded);

    private static string Measure<TBenchmark>(BenchRun run)
    {
        IConfig config = ManualConfig.CreateEmpty()
            .AddJob((run.IsQuick ? Job.Dry : Measurement).WithToolchain(InProcessEmitToolchain.Instance))
            .AddColumnProvider(DefaultColumnProviders.Instance)
            .AddLogger(ConsoleLogger.Default)
            .WithArtifactsPath(run.Directory);
        Summary summary = BenchmarkRunner.Run<TBenchmark>(WithColumns(config));
        if (summary.Reports.IsEmpty || !HasSucceeded(summary))
        {
            throw new InvalidOperationException($"{typeof(TBenchmark).Name} has failed. The output above has the reason.");
        }

        var logger = new AccumulationLogger();
        MarkdownExporter.GitHub.ExportToLog(summary, logger);
        return string.Join('\n', logger.GetLog().Replace("**", "").Split('\n').Where(line => line.StartsWith('|')));
    }

    /// <summary>A ratio is written as "31.25x faster", because the default, 0.03, has only one digit.</summary>
    private static ManualConfig WithColumns(IConfig config) =>
        config.AddColumn(new ReliabilityColumn()).WithSummaryStyle(SummaryStyle.Default.WithRatioStyle(RatioStyle.Trend));

    private static bool HasSucceeded(Summary summary) =>
        !summary.HasCriticalValidationErrors && summary.Reports.All(report => report.Success);
}
