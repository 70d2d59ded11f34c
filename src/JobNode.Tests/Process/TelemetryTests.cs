using System.Collections.Concurrent;
using System.Text;
using JobNode.Harness;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Processes;

/// <summary>Tests what nodes export to an OpenTelemetry collector over HTTP.</summary>
[BinaryTest]
public sealed class TelemetryTests : IAsyncLifetime
{
    private readonly ConcurrentQueue<string> _traces = new();
    private readonly ConcurrentQueue<string> _metrics = new();
    private WebApplication _collector = null!;

    public async ValueTask InitializeAsync()
    {
        _collector = await LocalServer.StartAsync(collector => collector.MapPost("/v1/{signal}", ReceiveAsync));
        async Task ReceiveAsync(string signal, HttpContext http)
        {
            using var body = new MemoryStream();
            await http.Request.Body.CopyToAsync(body);

            // Protobuf stores strings verbatim.
            (signal == "traces" ? _traces : _metrics).Enqueue(Encoding.Latin1.GetString(body.ToArray()));
        }
    }

    public async ValueTask DisposeAsync() => await _collector.DisposeAsync();

    [Fact]
    public async Task A_collector_learns_which_node_served_which_request_and_nothing_about_raft()
    {
        using PublishedCluster cluster = await PublishedCluster.StartAsync(3, ExportWith("http/protobuf"));
        using var http = new HttpClient();
        string filler = new('z', 2_000);
        http.DefaultRequestHeaders.Add("User-Agent", filler);
        await http.GetAsync($"http://{cluster.Api(0)}/batches/private");
        await http.GetAsync($"http://{cluster.Api(0)}/misspelled/private");
        await http.PatchAsync($"http://{cluster.Api(0)}/batches/private", content: null);
        await http.GetAsync($"http://{cluster.Api(0)}/jobs/key:private{filler}?name=private");
        await Wait.UntilAsync(
            () => _traces.Any(trace => trace.Contains("/jobs/")) && !_metrics.IsEmpty, "metrics and traces arrive");

        string trace = _traces.First(trace => trace.Contains("/jobs/"));
        Assert.Matches(@"(?s)url\.path.{4}/jobs/\{id\}", trace);
        Assert.Contains("http.response.status_code", trace);
        Assert.Contains("service.instance.id", trace);
        Assert.DoesNotContain(filler, trace);
        Assert.DoesNotContain("unknown_service", trace);
        Assert.DoesNotContain(_traces, trace => trace.Contains("private"));
        Assert.DoesNotContain("client.address", trace);
        Assert.DoesNotContain("network.peer", trace);
        Assert.DoesNotContain(_traces, trace => trace.Contains("cluster-consensus"));
    }

    [Fact]
    public async Task The_log_says_when_a_collector_accepts_nothing()
    {
        using PublishedCluster cluster = await PublishedCluster.StartAsync(1, ExportWith("grpc"));
        await Wait.UntilAsync(
            () => cluster.ReadLog().Any(line => line.Contains("OTEL_EXPORTER_OTLP_PROTOCOL")), "the log names the setting");
    }

    [Fact]
    public async Task The_endpoint_of_one_signal_is_used_as_it_is_and_the_log_names_invalid_values()
    {
        using PublishedCluster cluster = await PublishedCluster.StartAsync(1, new Dictionary<string, string>
        {
            ["OTEL_EXPORTER_OTLP_METRICS_ENDPOINT"] = $"{_collector.Urls.Single()}/v1/own",
            ["OTEL_EXPORTER_OTLP_METRICS_HEADERS"] = "key=secret",
            ["OTEL_EXPORTER_OTLP_METRICS_TIMEOUT"] = "10s",
            ["OTEL_METRIC_EXPORT_INTERVAL"] = "500",
            ["JOBNODE_THREADS"] = "1",
        });

        await Wait.UntilAsync(() => _metrics.Any(export => export.Contains("jobnode.jobs")), "metrics arrive");
        Assert.Contains(cluster.ReadLog(), line => line.Contains("OTEL_EXPORTER_OTLP_METRICS_TIMEOUT is ignored"));
    }

    private Dictionary<string, string> ExportWith(string protocol) => new()
    {
        ["OTEL_EXPORTER_OTLP_ENDPOINT"] = _collector.Urls.Single(),
        ["OTEL_EXPORTER_OTLP_PROTOCOL"] = protocol,
        ["OTEL_METRIC_EXPORT_INTERVAL"] = "500",
        ["OTEL_BSP_SCHEDULE_DELAY"] = "500",
        ["JOBNODE_THREADS"] = "1",
    };
}
