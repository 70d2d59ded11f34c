using System.Runtime.CompilerServices;
using JobNode.Api;
using JobNode.Platform;
using JobNode.Runtime;

namespace JobNode.Hosting;

/// <summary>
/// Under load, runs the threads that serve requests as SCHED_BATCH. Otherwise, each request that wakes one preempts a thread that
/// is serving earlier ones. They keep their share of the CPU.
/// </summary>
/// <remarks>Low rates and the log's threads are exempt: beside busy programs, the policy would halve their speed.</remarks>
internal sealed class RequestThreads(ObserverLoop loop) : BackgroundService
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
        long before = RequestMetrics.Total;
        await loop.RunAsync("set the policy of its threads", Interval, AdaptAsync, stoppingToken);

        Task AdaptAsync(CancellationToken token)
        {
            long requests = RequestMetrics.Total;
            bool isBusy = requests - before >= MinRequestsPerSecond * Interval.TotalSeconds;
            before = requests;

            // The policy is set again while busy, because a new thread inherits that of the one that started it.
            if (isBusy || !areAllNormal)
            {
                bool isSet = Threads.TrySetBatchPolicy(isBusy);
                areAllNormal = isSet && !isBusy;
            }

            return Task.CompletedTask;
        }
    }
}
