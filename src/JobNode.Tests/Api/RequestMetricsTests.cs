using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using JobNode.Api;
using JobNode.Api.Limiting;
using JobNode.Hosting.Telemetry;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

[Collection(OneNode.Metrics)]
public sealed class RequestMetricsTests(OneNode node) : IClassFixture<OneNode>
{
    [Fact]
    public async Task Unknown_methods_share_one_label()
    {
        await SendAsync("ODD1", "/status");
        await SendAsync("ODD2", "/nowhere");

        string metrics = await node.Http.GetStringAsync("/metrics");
        Assert.DoesNotContain("ODD", metrics);
        Assert.Matches("jobnode_http_requests_total.*method=\"_OTHER\"", metrics);
        Assert.Equal("GET", RequestMetrics.LabelOf("gEt"));
    }

    [Fact]
    public async Task Refusals_leave_room_in_the_latency_histogram_for_requests_that_are_served()
    {
        var series = new ConcurrentQueue<string>();
        var meters = node.Cluster.Get<IMeterFactory>(0);
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name == RefusalSeries.HistogramName && instrument.Meter.Scope == meters)
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        listener.SetMeasurementEventCallback<double>((_, _, tags, _) => series.Enqueue(string.Join(' ', tags.ToArray())));
        listener.Start();

        foreach (string[] endpoint in AccessTable.Endpoints.Select(endpoint => endpoint.Split(' ')))
        {
            await SendAsync(endpoint[0], $"{endpoint[1]}?{new string('a', RequestLimits.MaxUrlBytes)}");
            await SendAsync(endpoint[0], endpoint[1], filler: new string('a', RequestLimits.MaxHeaderBytes));
        }

        await node.EnqueueAsync("served");
        await Wait.UntilAsync(
            () => series.Any(tags => tags.Contains("/enqueue") && tags.Contains("status_code, 2")), "the enqueue is measured");
        Assert.InRange(series.Distinct().Count(tags => tags.Contains("status_code, 4")), 1, RefusalSeries.Max);
    }

    private async Task SendAsync(string method, string path, string filler = "")
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), path) { Headers = { { "X-Filler", filler } } };
        using HttpResponseMessage response = await node.Http.SendAsync(request);
        Assert.InRange((int)response.StatusCode, 400, 499);
    }
}
