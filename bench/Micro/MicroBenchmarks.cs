using BenchmarkDotNet.Columns;
using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Exporters;
using BenchmarkDotNet.Jobs;
using BenchmarkDotNet.Loggers;
using BenchmarkDotNet.Reports;
using BenchmarkDotNet.Running;
using BenchmarkDotNet.Toolchains.InProcess.Emit;

namespace JobNode.Bench.Micro;

/// <summary>Runs the BenchmarkDotNet benchmarks in process.</summary>
internal static class MicroBenchmarks
{
    private const string Introduction = """
        BenchmarkDotNet's short job, run in process on the JIT rather than in the native binary. `Error` is half of the 99.9%
        confidence interval. The tables show the time per hash with all lanes busy, the time to hash an upload (`Platform` is
        .NET's SHA-512), and the state machine's time per job or snapshot.

        """;

    /// <returns>The method and the tables, in Markdown.</returns>
    public static string Run(bool isQuick, string directory)
    {
        IConfig config = ManualConfig.CreateEmpty()
            .AddJob((isQuick ? Job.Dry : Job.ShortRun).WithToolchain(InProcessEmitToolchain.Instance))
            .AddColumnProvider(DefaultColumnProviders.Instance)
            .AddLogger(ConsoleLogger.Default)
            .WithArtifactsPath(directory);
        Type[] benchmarks = [typeof(KernelBenchmark), typeof(BodyHasherBenchmark), typeof(JobsBenchmark)];
        return string.Join('\n', benchmarks.Select(type => TableOf(BenchmarkRunner.Run(type, config))).Prepend(Introduction));
    }

    private static string TableOf(Summary summary)
    {
        var logger = new AccumulationLogger();
        MarkdownExporter.GitHub.ExportToLog(summary, logger);
        return string.Concat(logger.GetLog().Replace("**", "").Split('\n')
            .Where(line => line.StartsWith('|'))
            .Select(line => line + "\n"));
    }
}
