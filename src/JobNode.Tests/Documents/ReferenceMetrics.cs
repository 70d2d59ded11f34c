using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text.RegularExpressions;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Documents.ReferencePage;

namespace JobNode.Tests.Documents;

/// <summary>
/// The reference's section on metrics. The list comes from the instruments, so it does not depend on which have samples yet; the
/// labels come from <c>/metrics</c>, which also confirms the names.
/// </summary>
internal static partial class ReferenceMetrics
{
    private const string MeterName = "jobnode";

    /// <summary>Metrics that a new node does not export yet. They must have no labels.</summary>
    private static readonly string[] WithoutSamples = ["jobnode_job_duration_seconds", "jobnode_snapshot_timestamp_seconds"];

    public static async Task WriteAsync(ReferencePage page, ClusterUnderTest cluster)
    {
        // A node creates its instruments on the first scrape.
        ILookup<string, string> samples = await ScrapeAsync(cluster);
        Instrument[] instruments = FindInstruments();

        string[] Missing() => [.. instruments.Select(NameOf).Except(WithoutSamples).Where(name => !samples.Contains(name))];
        await Wait.UntilAsync(
            async () =>
            {
                samples = await ScrapeAsync(cluster);
                return Missing().Length == 0;
            },
            () => $"/metrics has samples of {string.Join(", ", Missing())}");

        page.Add("## Metrics");
        page.Add("""
            Every node serves these at `GET /metrics` in the Prometheus format. A histogram has the usual `_bucket`, `_sum` and
            `_count` series. A metric is absent while it has no value. Only the leader counts jobs and results, so the sum over
            all nodes is the cluster's figure. A change of leader may miss a few. A node shows `jobnode_job_duration_seconds` from
            its first result on, so `rate` misses those before the next scrape. The Grafana dashboard's query includes them.
            """);
        page.AddTable(["name", "type", "labels", "description"], instruments.Select(instrument => new[]
        {
            Code(NameOf(instrument)),
            TypeOf(instrument),
            Code(LabelsOf(samples[NameOf(instrument)])),
            Describe(instrument),
        }));
        page.Add("The libraries export their own metrics as well:");
        page.AddTable(
            ["prefix", "source"],
            [
                [Code("dotnet_"), "the .NET runtime: GC, thread pool, exceptions"],
                [Code("http_server_"), "ASP.NET Core, for both ports"],
                [Code("broadcast_time_", "transitions_to_", "suspended_callers_") + " and others", "DotNext: raft and its locks"],
            ]);
    }

    /// <summary>All nodes in this process publish the same instruments, so duplicates are dropped.</summary>
    private static Instrument[] FindInstruments()
    {
        var found = new ConcurrentQueue<Instrument>();
        using var listener = new MeterListener { InstrumentPublished = (instrument, _) => found.Enqueue(instrument) };
        listener.Start();
        return [.. found.Where(instrument => instrument.Meter.Name == MeterName)
            .DistinctBy(NameOf)
            .OrderBy(instrument => !NameOf(instrument).StartsWith(MeterName, StringComparison.Ordinal))
            .ThenBy(NameOf, StringComparer.Ordinal)];
    }

    /// <summary>Returns the label text of each sample, by metric. A histogram is represented by its <c>_sum</c>.</summary>
    private static async Task<ILookup<string, string>> ScrapeAsync(ClusterUnderTest cluster) => Samples()
        .Matches(await cluster.Http.GetStringAsync(cluster.Api(0, "/metrics")))
        .ToLookup(sample => sample.Groups["name"].Value, sample => sample.Groups["labels"].Value, StringComparer.Ordinal);

    private static IEnumerable<string> LabelsOf(IEnumerable<string> samples) => samples
        .SelectMany(labels => Labels().Matches(labels))
        .Select(label => label.Groups["name"].Value)
        .Where(name => !name.StartsWith("otel_scope_", StringComparison.Ordinal))
        .Distinct()
        .Order(StringComparer.Ordinal);

    /// <summary>Applies OpenTelemetry's mapping of instrument names to Prometheus names.</summary>
    private static string NameOf(Instrument instrument) => instrument.Name.Replace('.', '_').Replace('-', '_')
        + instrument.Unit switch { "s" => "_seconds", "ms" => "_milliseconds", _ => "" }
        + (TypeOf(instrument) == "counter" ? "_total" : "");

    private static string TypeOf(Instrument instrument) => instrument.GetType().Name.Split('`')[0] switch
    {
        "Counter" or "ObservableCounter" => "counter",
        "Histogram" => "histogram",
        _ => "gauge",
    };

    private static string Describe(Instrument instrument) =>
        instrument.Description is null && instrument.Name.StartsWith("process.", StringComparison.Ordinal)
            ? "Standard Prometheus process metric"
            : Prose(instrument.Description);

    [GeneratedRegex(@"^(?<name>\w+?)(_sum)?(\{(?<labels>.*)\})? ", RegexOptions.ExplicitCapture | RegexOptions.Multiline)]
    private static partial Regex Samples();

    [GeneratedRegex(@"(?<name>\w+)=""(\\.|[^""\\])*""", RegexOptions.ExplicitCapture)]
    private static partial Regex Labels();
}
