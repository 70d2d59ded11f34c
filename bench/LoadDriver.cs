using System.Collections.Concurrent;
using System.Diagnostics;

namespace JobNode.Bench;

/// <param name="Rate">Successful requests per second.</param>
/// <param name="MedianMs">Median latency.</param>
/// <param name="P99Ms">99th-percentile latency.</param>
/// <param name="Requests">Number of successful requests, including the warm-up.</param>
internal sealed record LoadReport(double Rate, double MedianMs, double P99Ms, int Requests);

/// <summary>A closed-loop load generator: each client sends its next request as soon as the previous one completes.</summary>
internal static class LoadDriver
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(50);

    /// <summary>Warms up for a quarter of <paramref name="duration"/>, then measures.</summary>
    /// <param name="clients">Number of concurrent clients.</param>
    /// <param name="duration">How long to measure.</param>
    /// <param name="send">Sends one request for the client with the given index.</param>
    public static async Task<LoadReport> RunAsync(int clients, TimeSpan duration, Func<int, Task> send)
    {
        int requests = 0;
        var failures = new ConcurrentDictionary<string, int>();
        long begin = Stopwatch.GetTimestamp() + (long)(duration.TotalSeconds / 4 * Stopwatch.Frequency);
        long end = begin + (long)(duration.TotalSeconds * Stopwatch.Frequency);
        List<double>[] latencies = await Task.WhenAll(
            Enumerable.Range(0, clients).Select(client => Task.Run(() => RunClientAsync(client))));
        double[] sorted = [.. latencies.SelectMany(samples => samples).Order()];
        foreach ((string reason, int count) in failures)
        {
            Console.WriteLine($"   {count} requests failed: {reason}");
        }

        return new LoadReport(
            sorted.Length / duration.TotalSeconds, Quantile(sorted, 0.5), Quantile(sorted, 0.99), requests);

        async Task<List<double>> RunClientAsync(int client)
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
                    await send(client);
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

    public static string Label(int clients) => clients == 1 ? "1 client" : $"{clients} clients";

    /// <param name="sorted">Values in ascending order. If empty, the result is NaN.</param>
    /// <param name="fraction">From 0 to 1; 0.5 is the median.</param>
    public static double Quantile(double[] sorted, double fraction) =>
        sorted.Length == 0 ? double.NaN : sorted[(int)(fraction * (sorted.Length - 1))];
}
