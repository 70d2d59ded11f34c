using System.Diagnostics;
using System.Globalization;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>How much memory a call takes from the collector. Unlike its time, this is the same on a busy machine.</summary>
public sealed class AllocationTests
{
    private const int Calls = 1_000;

    /// <summary>The bytes are what a call took when this was last changed. Lower them if it takes less now.</summary>
    [BinaryTheory]
    [InlineData("PUT", "/enqueue?iterations=1", 4_240)]
    [InlineData("POST", "/pullCompleted?top=1", 4_050)]
    [InlineData("GET", "/jobs/ID", 3_680)]
    public async Task A_call_takes_no_more_memory_than_before(string method, string path, int bytes)
    {
        await using var cluster = new PublishedCluster(1);
        await cluster.WaitUntilReadyAsync();
        using var http = new HttpClient { BaseAddress = new Uri($"http://{cluster.Api(0)}") };
        string job = await CallAsync(HttpMethod.Put, "/enqueue?iterations=1");
        path = path.Replace("ID", job.Split('"')[3], StringComparison.Ordinal);
        double idleASecond = double.PositiveInfinity;
        for (int look = 0; look < 3; look++)
        {
            idleASecond = Math.Min(idleASecond, await MeasureAsync(() => Task.Delay(1_000)));
        }

        double least = double.PositiveInfinity;
        for (int round = 0; round < 3; round++)
        {
            // One after the other, because commands that arrive together share a log entry.
            long began = Stopwatch.GetTimestamp();
            double used = await MeasureAsync(async () =>
            {
                for (int call = 0; call < Calls; call++)
                {
                    await CallAsync(new HttpMethod(method), path);
                }
            });
            least = Math.Min(least, (used - (idleASecond * Stopwatch.GetElapsedTime(began).TotalSeconds)) / Calls);
        }

        Assert.True(least < 1.1 * bytes, $"a call takes {least:0} bytes instead of {bytes}");

        async Task<string> CallAsync(HttpMethod verb, string place)
        {
            using var request = new HttpRequestMessage(verb, place);
            request.Content = verb == HttpMethod.Get ? null : new StringContent("x");
            using HttpResponseMessage answer = await http.SendAsync(request);
            Assert.True(answer.IsSuccessStatusCode);
            return await answer.Content.ReadAsStringAsync();
        }

        async Task<double> MeasureAsync(Func<Task> action)
        {
            double before = await ReadAsync();
            await action();
            return await ReadAsync() - before;
        }

        async Task<double> ReadAsync()
        {
            // The node answers with the same numbers for a moment.
            await Task.Delay(400);
            string metrics = await http.GetStringAsync("/metrics");
            string line = metrics.Split('\n')
                .First(line => line.StartsWith("dotnet_gc_heap_total_allocated", StringComparison.Ordinal));
            return double.Parse(line.Split(' ')[^1], CultureInfo.InvariantCulture);
        }
    }
}
