using JobNode.Hosting.Telemetry;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Testing;
using OpenTelemetry.Exporter;

namespace JobNode.Tests.Hosting;

/// <summary>In these tests, "_" at the start of a variable stands for OTEL_EXPORTER_OTLP_.</summary>
public sealed class OtlpVariablesTests
{
    [Theory]
    [InlineData("", false, false)]
    [InlineData("_ENDPOINT=collector", true, true)]
    [InlineData("_ENDPOINT= _METRICS_ENDPOINT=collector", true, false)]
    [InlineData("_TRACES_ENDPOINT=collector", false, true)]
    [InlineData("_ENDPOINT=collector OTEL_TRACES_EXPORTER=none OTEL_LOGS_EXPORTER=none", true, false)]
    [InlineData("_ENDPOINT=collector OTEL_METRICS_EXPORTER=none OTEL_TRACES_EXPORTER=otlp", false, true)]
    [InlineData("_ENDPOINT=collector OTEL_METRICS_EXPORTER=prometheus OTEL_TRACES_EXPORTER=None", false, false)]
    [InlineData("_ENDPOINT=collector OTEL_METRICS_EXPORTER=prometheus,\totlp OTEL_TRACES_EXPORTER=OTLP", true, true)]
    [InlineData("_ENDPOINT=collector OTEL_METRICS_EXPORTER= OTEL_TRACES_EXPORTER=otlp/stdout", true, false)]
    [InlineData("_METRICS_ENDPOINT=collector _METRICS_TEMPORALITY_PREFERENCE=delta", true, false)]
    [InlineData("_ENDPOINT=collector OTEL_SDK_DISABLED=TRUE", false, false)]
    [InlineData("_ENDPOINT=collector OTEL_SDK_DISABLED=false", true, true)]
    public void A_signal_is_exported_if_it_has_an_endpoint_and_is_not_switched_off(string text, bool metrics, bool traces)
    {
        OtlpVariables variables = Parse(text);

        Assert.Equal((metrics, traces), (variables.Exports(OtlpVariables.Metrics), variables.Exports(OtlpVariables.Traces)));
        Assert.Empty(Warnings(variables));
    }

    [Fact]
    public void The_library_is_never_disabled_because_it_serves_the_metrics() => Assert.Equal(
        Parse("OTEL_SERVICE_NAME=queue").Configuration, Parse("OTEL_SDK_DISABLED=true OTEL_SERVICE_NAME=queue").Configuration);

    [Theory]
    [InlineData("OTEL_SERVICE_NAME", "queue")]
    [InlineData("OTEL_DOTNET_EXPERIMENTAL_OTLP_RETRY", "disk")]
    public void Other_variables_reach_the_library(string name, string value) =>
        Assert.Equal(value, Assert.Single(Parse($"{name}={value}").Configuration, variable => variable.Key == name).Value);

    [Theory]
    [InlineData("_ENDPOINT=collector:4317", "https://collector:4317/")]
    [InlineData("_ENDPOINT=collector _PROTOCOL=GRPC", "https://collector/")]
    [InlineData("_ENDPOINT=collector:80 _METRICS_PROTOCOL=grpc", "https://collector:80/")]
    [InlineData("_ENDPOINT=http://all:4317 _METRICS_ENDPOINT=[2001:db8::1]:4317", "https://[2001:db8::1]:4317/")]
    [InlineData("_ENDPOINT=collector:4317 _METRICS_ENDPOINT=ftp://own", "https://collector:4317/")]
    [InlineData("_ENDPOINT=collector:4317 _INSECURE=yes _TRACES_INSECURE=true", "https://collector:4317/")]
    [InlineData("_ENDPOINT=collector:4317 _INSECURE=true _METRICS_INSECURE=false", "https://collector:4317/")]
    [InlineData("_ENDPOINT=https://collector:4317 _INSECURE=true", "https://collector:4317/")]
    [InlineData("_ENDPOINT=collector:4317 _INSECURE=TRUE", "http://collector:4317/")]
    [InlineData("_ENDPOINT=collector:4317 _METRICS_INSECURE=true", "http://collector:4317/")]
    [InlineData("_ENDPOINT=all:4317 _METRICS_ENDPOINT=http://collector:4317", "http://collector:4317/")]
    [InlineData("_ENDPOINT=collector:4318 _TRACES_PROTOCOL=grpc", "http://collector:4318/")]
    [InlineData("_ENDPOINT=vendor:443/otlp/", "https://vendor/otlp/v1/metrics")]
    [InlineData("_ENDPOINT=all _METRICS_ENDPOINT=vendor:443/own", "https://vendor/own")]
    [InlineData("_ENDPOINT=localhost:4317", "http://localhost:4317/")]
    [InlineData("_ENDPOINT=127.0.0.2:4317", "http://127.0.0.2:4317/")]
    [InlineData("_ENDPOINT=[::1]:4317", "http://[::1]:4317/")]
    public void A_gRPC_collector_without_a_scheme_gets_TLS_unless_it_is_local_or_declared_insecure(string text, string url)
    {
        OtlpVariables variables = Parse(text);
        string general = variables.Configuration.Single(variable => variable.Key == "OTEL_EXPORTER_OTLP_ENDPOINT").Value!;
        var options = new OtlpExporterOptions { Endpoint = new(general) };

        variables.Apply(OtlpVariables.Metrics, options);
        Assert.Equal(url, options.Endpoint.AbsoluteUri);
    }

    [Fact]
    public void The_variables_of_a_signal_override_the_general_ones_for_that_signal_only()
    {
        OtlpVariables variables = Parse("_PROTOCOL=grpc _METRICS_ENDPOINT=prometheus:9090/otlp _METRICS_PROTOCOL=http/protobuf "
            + "_METRICS_HEADERS=key=own _METRICS_TIMEOUT=1234 _METRICS_COMPRESSION=gzip");

        Assert.Equal("http://prometheus:9090/otlp HttpProtobuf key=own 1234 GZip", Describe(OtlpVariables.Metrics));
        Assert.Equal("http://all/ Grpc key=all 5 None", Describe(OtlpVariables.Traces));

        string Describe(string signal)
        {
            var options = new OtlpExporterOptions { Endpoint = new("http://all"), Headers = "key=all", TimeoutMilliseconds = 5 };
            variables.Apply(signal, options);
            return $"{options.Endpoint} {options.Protocol} {options.Headers} {options.TimeoutMilliseconds} {options.Compression}";
        }
    }

    [Theory]
    [InlineData("_METRICS_ENDPOINT=collector:4317", OtlpExportProtocol.Grpc)]
    [InlineData("_METRICS_ENDPOINT=collector:4318", OtlpExportProtocol.HttpProtobuf)]
    [InlineData("_METRICS_ENDPOINT=collector:4318 _PROTOCOL=grpc", OtlpExportProtocol.Grpc)]
    [InlineData("_METRICS_ENDPOINT=collector:4317 _PROTOCOL=http/json", OtlpExportProtocol.HttpProtobuf)]
    public void The_protocol_comes_from_the_variable_or_else_from_the_port(string text, OtlpExportProtocol expected)
    {
        var options = new OtlpExporterOptions();
        Parse(text).Apply(OtlpVariables.Metrics, options);
        Assert.Equal(expected, options.Protocol);
    }

    [Theory]
    [InlineData("METRICS_ENDPOINT", "ftp://collector", "use a URL that begins with http:// or https://")]
    [InlineData("METRICS_PROTOCOL", "http", "use grpc or http/protobuf")]
    [InlineData("METRICS_TIMEOUT", "10s", "use a number of milliseconds")]
    [InlineData("TRACES_COMPRESSION", "zstd", "use gzip or none")]
    [InlineData("TRACES_INSECURE", "1", "use true or false")]
    [InlineData("INSECURE", "yes", "use true or false")]
    public void An_invalid_value_is_named_with_the_remedy(string name, string value, string remedy) =>
        Assert.Equal([$"The variable OTEL_EXPORTER_OTLP_{name} is ignored: {remedy}."], Warnings(Parse($"_{name}={value}")));

    [Theory]
    [InlineData("_HEADERS", "secret")]
    [InlineData("_HEADERS", "Content-Type=text/secret")]
    [InlineData("_METRICS_HEADERS", "a=secret,,b=2")]
    [InlineData("_METRICS_HEADERS", "a=secret,a=2")]
    [InlineData("_METRICS_HEADERS", "User-Agent=secret")]
    [InlineData("_METRICS_HEADERS", "=secret")]
    [InlineData("_TRACES_HEADERS", "Date=secret")]
    public void Headers_that_the_exporter_cannot_send_are_refused_without_being_quoted(string name, string headers)
    {
        string message = Assert.Throws<IOException>(Parse($"_ENDPOINT=collector {name}={headers}").RequireValidHeaders).Message;

        Assert.Contains($"OTEL_EXPORTER_OTLP{name} is invalid", message, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("_ENDPOINT=collector _HEADERS=a=1,")]
    [InlineData("_ENDPOINT=collector _HEADERS=Authorization=Bearer%20x,a=x%2Cy,A=")]
    [InlineData("_METRICS_ENDPOINT=collector _METRICS_HEADERS=a=1 _HEADERS=unused _TRACES_HEADERS=unused")]
    public void Valid_and_unused_headers_are_accepted(string text) =>
        Assert.Null(Record.Exception(Parse(text).RequireValidHeaders));

    internal static OtlpVariables Parse(string text) => new(text.Split(' ', StringSplitOptions.RemoveEmptyEntries)
        .Select(variable => (variable[0] == '_' ? $"OTEL_EXPORTER_OTLP{variable}" : variable).Split('=', 2))
        .ToDictionary(parts => parts[0], parts => parts[1]));

    private static string[] Warnings(OtlpVariables variables)
    {
        var log = new FakeLogger();
        variables.WarnOfInvalid(log);
        return log.Collector.Lines;
    }
}
