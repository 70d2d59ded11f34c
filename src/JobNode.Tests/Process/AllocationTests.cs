using System.Diagnostics;
using System.Globalization;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>Managed allocations per request. Unlike latency, they do not depend on the machine's load.</summary>
public sealed class AllocationTests
{
    private const int Requests = 1_000;

    /// <summary>The byte counts are the last measured baselines. Lower them when a request allocates less.</summary>
    [Theory]
    [InlineData("PUT", "/enqueue?iterations=1", 4_240)]
    [InlineData("POST", "/pullCompleted?top=1", 4_900)]
    [InlineData("GET", "/jobs/ID", 4_080)]
    public async Task A_request_allocates_no_more_than_its_baseline(string method, string path, int bytes)
    {
        Needs.NativeBinary();
        using PublishedCluster cluster = await PublishedCluster.StartAsync(1);
        using var http = new HttpClient { BaseAddress = new Uri($"http://{cluster.Api(0)}") };
        string job = await SendAsync(HttpMethod.Put, "/enqueue?iterations=1");
        path = path.Replace("ID", job.Split('"')[3], StringComparison.Ordinal);
        double idleBytesPerSecond = double.PositiveInfinity;
        for (int sample = 0; sample < 2; sample++)
        {
            // Real time: what the node allocates while idle.
            (double used, double seconds) = await MeasureAsync(() => Task.Delay(1_000));
            idleBytesPerSecond = Math.Min(idleBytesPerSecond, used / seconds);
        }

        double minBytes = double.PositiveInfinity;
        for (int round = 0; round < 3 && minBytes >= 1.1 * bytes; round++)
        {
            // Sequentially, because concurrent commands share a log entry.
            (double used, double seconds) = await MeasureAsync(async () =>
            {
                for (int i = 0; i < Requests; i++)
                {
                    await SendAsync(new HttpMethod(method), path);
                }
            });
            minBytes = Math.Min(minBytes, (used - (idleBytesPerSecond * seconds)) / Requests);
        }

        Assert.True(minBytes < 1.1 * bytes, $"a request allocates {minBytes:0} bytes instead of {bytes}");

        async Task<string> SendAsync(HttpMethod verb, string uri)
        {
            using var request = new HttpRequestMessage(verb, uri);
            request.Content = verb == HttpMethod.Get ? null : new StringContent("x");
            using HttpResponseMessage response = await http.SendAsync(request);
            Assert.True(response.IsSuccessStatusCode);
            return await response.Content.ReadAsStringAsync();
        }

        async Task<(double Bytes, double Seconds)> MeasureAsync(Func<Task> action)
        {
            double before = await ReadAsync();
            long begin = Stopwatch.GetTimestamp();
            await action();
            return (await ReadAsync() - before, Stopwatch.GetElapsedTime(begin).TotalSeconds);
        }

        async Task<double> ReadAsync()
        {
            // Real time: the node caches its metrics briefly, and polling would allocate.
            await Task.Delay(400);
            string metrics = await http.GetStringAsync("/metrics");
            string line = metrics.Split('\n')
                .First(line => line.StartsWith("dotnet_gc_heap_total_allocated", StringComparison.Ordinal));
            return double.Parse(line.Split(' ')[^1], CultureInfo.InvariantCulture);
        }
    }
}
