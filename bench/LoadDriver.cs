using System.Collections.Concurrent;
using System.Diagnostics;

namespace JobNode.Bench;

/// <param name="Rate">Answered calls per second.</param>
/// <param name="MedianMs">Median latency.</param>
/// <param name="P99Ms">99th percentile of the latency.</param>
/// <param name="Requests">Number of answered calls, including those during the warm-up.</param>
internal sealed record LoadReport(double Rate, double MedianMs, double P99Ms, int Requests);

/// <summary>Generates load with a fixed number of callers. Each makes its next call as soon as the last one is
/// answered.</summary>
internal static class LoadDriver
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(50);

    /// <summary>Measures after a warm-up of another quarter of the time.</summary>
    /// <param name="callers">Number of callers.</param>
    /// <param name="duration">How long to measure.</param>
    /// <param name="send">Makes a call for the caller with this number.</param>
    public static async Task<LoadReport> RunAsync(int callers, TimeSpan duration, Func<int, Task> send)
    {
        int requests = 0;
        var failures = new ConcurrentDictionary<string, int>();
        long begin = Stopwatch.GetTimestamp() + (long)(duration.TotalSeconds / 4 * Stopwatch.Frequency);
        long end = begin + (long)(duration.TotalSeconds * Stopwatch.Frequency);
        List<double>[] latencies = await Task.WhenAll(
            Enumerable.Range(0, callers).Select(caller => Task.Run(() => RunCallerAsync(caller))));
        double[] sorted = [.. latencies.SelectMany(samples => samples).Order()];
        foreach ((string reason, int count) in failures)
        {
            Console.WriteLine($"   {count} calls failed: {reason}");
        }

        return new LoadReport(
            sorted.Length / duration.TotalSeconds, Quantile(sorted, 0.5), Quantile(sorted, 0.99), requests);

        async Task<List<double>> RunCallerAsync(int caller)
        {
            var samples = new List<double>();
            while (true)
            {
                long sentAt = Stopwatch.GetTimestamp();
                if (sentAt >= end)
                {
                    return samples;
                }

                try
                {
                    await send(caller);
                    long doneAt = Stopwatch.GetTimestamp();
                    Interlocked.Increment(ref requests);
                    if (doneAt >= begin && doneAt < end)
                    {
                        samples.Add(Stopwatch.GetElapsedTime(sentAt, doneAt).TotalMilliseconds);
                    }
                }
                catch (Exception error)
                {
                    failures.AddOrUpdate(error.Message, 1, (_, count) => count + 1);
                    await Task.Delay(RetryDelay);
                }
            }
        }
    }

    public static string Label(int callers) => callers == 1 ? "1 caller" : $"{callers} callers";

    /// <param name="sorted">The values. If there are none, the result is not a number.</param>
    /// <param name="fraction">0.5 is the median.</param>
    public static double Quantile(double[] sorted, double fraction) =>
        sorted.Length == 0 ? double.NaN : sorted[(int)(fraction * (sorted.Length - 1))];
}
