using BenchmarkDotNet.Columns;
using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Exporters;
using BenchmarkDotNet.Jobs;
using BenchmarkDotNet.Loggers;
using BenchmarkDotNet.Reports;
using BenchmarkDotNet.Running;
using BenchmarkDotNet.Toolchains.InProcess.Emit;

namespace JobNode.Bench.Micro;

/// <summary>Runs the benchmarks in this directory, within this process.</summary>
internal static class MicroBenchmarks
{
    /// <returns>The results as tables in Markdown.</returns>
    public static string Run(bool isQuick, string directory)
    {
        IConfig config = ManualConfig.CreateEmpty()
            .AddJob((isQuick ? Job.Dry : Job.ShortRun).WithToolchain(InProcessEmitToolchain.Instance))
            .AddColumnProvider(DefaultColumnProviders.Instance)
            .AddLogger(ConsoleLogger.Default)
            .WithArtifactsPath(directory);
        Type[] benchmarks = [typeof(KernelBenchmark), typeof(BodyHasherBenchmark), typeof(JobsBenchmark)];
        return string.Join('\n', benchmarks.Select(type => TableOf(BenchmarkRunner.Run(type, config))));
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
