using System.Globalization;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using JobNode.Api;

namespace JobNode.Hosting;

/// <summary>
/// Under load, runs the threads that serve requests as SCHED_BATCH. Otherwise, each request that wakes one preempts a thread that
/// is serving earlier ones. They keep their share of the CPU.
/// </summary>
/// <remarks>Not at low rates, and never for the log's threads: beside busy programs, that would halve their speed.</remarks>
internal sealed partial class RequestThreads(TimeProvider time) : BackgroundService
{
    private const int MinRequestsPerSecond = 1_000;
    private const int Normal = 0;
    private const int Batch = 3;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // Only the native binary is alone in its process. A policy that the operator has chosen stays.
        if (RuntimeFeature.IsDynamicCodeCompiled || GetPolicy(Environment.ProcessId) != Normal)
        {
            return;
        }

        bool areAllNormal = true;
        for (long before = RequestMetrics.Total; ; await Task.Delay(Interval, time, stoppingToken))
        {
            long requests = RequestMetrics.Total;
            bool isBusy = requests - before >= MinRequestsPerSecond * Interval.TotalSeconds;
            before = requests;

            // Repeated while busy, because a new thread inherits the policy of the one that started it.
            if (isBusy || !areAllNormal)
            {
                areAllNormal = TryApply(isBusy) && !isBusy;
            }
        }
    }

    /// <returns>False if a thread has exited meanwhile, or no file descriptor is left.</returns>
    private static bool TryApply(bool isBusy)
    {
        try
        {
            foreach (string directory in Directory.GetDirectories("/proc/self/task"))
            {
                int thread = int.Parse(Path.GetFileName(directory), CultureInfo.InvariantCulture);
                bool isBatch = isBusy && File.ReadAllText($"{directory}/comm") is ".NET Sockets\n" or ".NET TP Worker\n";
                if (GetPolicy(thread) == (isBatch ? Normal : Batch))
                {
                    // If a sandbox forbids this, the node is only a little slower.
                    _ = SetPolicy(thread, isBatch ? Batch : Normal, priority: 0);
                }
            }

            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    [LibraryImport("libc", EntryPoint = "sched_getscheduler")]
    private static partial int GetPolicy(int thread);

    [LibraryImport("libc", EntryPoint = "sched_setscheduler")]
    private static partial int SetPolicy(int thread, int policy, in int priority);
}
