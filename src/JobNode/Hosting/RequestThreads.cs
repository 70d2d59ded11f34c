using System.Runtime.CompilerServices;
using JobNode.Api;
using JobNode.Platform;

namespace JobNode.Hosting;

/// <summary>
/// Under load, runs the threads that serve requests as SCHED_BATCH. Otherwise, each request that wakes one preempts a thread that
/// is serving earlier ones. They keep their share of the CPU.
/// </summary>
/// <remarks>Not at low rates, and never for the log's threads: beside busy programs, that would halve their speed.</remarks>
internal sealed class RequestThreads(TimeProvider time) : BackgroundService
{
    private const int MinRequestsPerSecond = 1_000;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // Only the native binary is alone in its process.
        if (RuntimeFeature.IsDynamicCodeCompiled || !Threads.HasDefaultPolicy)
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
                areAllNormal = Threads.TrySetBatchPolicy(isBusy) && !isBusy;
            }
        }
    }
}
