using System.Runtime.InteropServices;

namespace JobNode.Chaos;

internal static class Program
{
    private const int Failed = 1;
    private const int UsageError = 2;

    private static async Task<int> Main(string[] args)
    {
        ChaosOptions options;
        try
        {
            options = ChaosOptions.Parse(args);
        }
        catch (FormatException error)
        {
            await Console.Error.WriteLineAsync($"chaos: {error.Message}");
            return UsageError;
        }

        // The first signal stops the run gracefully, the second immediately.
        using var stop = new CancellationTokenSource();
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        string prefix = options.UpgradeFrom is null ? "" : "upgrade-";
        using var report = new Report(
            Path.Join(options.ResultsDir, $"{prefix}seed-{options.Seed}-nodes-{options.Nodes}"),
            $"seed {options.Seed}, {options.Nodes} nodes");
        await new ChaosRun(options, report).RunAsync(stop.Token);
        report.Summarize();
        return report.IsClean ? 0 : Failed;

        void Stop(PosixSignalContext signal)
        {
            signal.Cancel = !stop.IsCancellationRequested;
            stop.Cancel();
        }
    }
}
