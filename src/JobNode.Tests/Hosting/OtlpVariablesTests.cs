using JobNode.Hosting.Telemetry;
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
    [InlineData("_METRICS_ENDPOINT=collector _METRICS_TEMPORALITY_PREFERENCE=delta", true, false)]
    [InlineData("_ENDPOINT=collector OTEL_SDK_DISABLED=TRUE", false, false)]
    [InlineData("_ENDPOINT=collector OTEL_SDK_DISABLED=false", true, true)]
    public void A_signal_is_exported_if_it_has_an_endpoint_and_is_not_switched_off(string text, bool metrics, bool traces)
    {
        OtlpVariables variables = Parse(text);

        Assert.Equal((metrics, traces), (variables.Exports(OtlpVariables.Metrics), variables.Exports(OtlpVariables.Traces)));
        Assert.Empty(variables.FindIgnored());
    }

    [Fact]
    public void The_library_is_never_disabled_because_it_serves_the_metrics() => Assert.Equal(
        "OTEL_SERVICE_NAME", Assert.Single(Parse("OTEL_SDK_DISABLED=true OTEL_SERVICE_NAME=queue").Configuration).Key);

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
            Assert.False(variables.Apply(signal, options));
            return $"{options.Endpoint} {options.Protocol} {options.Headers} {options.TimeoutMilliseconds} {options.Compression}";
        }
    }

    [Theory]
    [InlineData("_LOGS_ENDPOINT=collector", "does not export its log")]
    [InlineData("OTEL_LOGS_EXPORTER=otlp", "does not export its log")]
    [InlineData("_METRICS_ENDPOINT=ftp://collector", "use a URL")]
    [InlineData("_TRACES_HEADERS=key=secret", "set OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")]
    [InlineData("OTEL_METRICS_EXPORTER=otlp", "set OTEL_EXPORTER_OTLP_METRICS_ENDPOINT")]
    [InlineData("OTEL_TRACES_EXPORTER=none _TRACES_ENDPOINT=collector", "OTEL_TRACES_EXPORTER is none")]
    [InlineData("_ENDPOINT=collector OTEL_TRACES_EXPORTER=zipkin", "use otlp or none")]
    [InlineData("_ENDPOINT=collector _METRICS_PROTOCOL=http", "use grpc or http/protobuf")]
    [InlineData("_ENDPOINT=collector _METRICS_HEADERS=secret", "NAME=VALUE")]
    [InlineData("_ENDPOINT=collector _METRICS_HEADERS=a=1,,b=2", "NAME=VALUE")]
    [InlineData("_ENDPOINT=collector _METRICS_HEADERS=a=1,a=2", "the header a is already set")]
    [InlineData("_ENDPOINT=collector _METRICS_HEADERS=User-Agent=me", "the header User-Agent is already set")]
    [InlineData("_ENDPOINT=collector _METRICS_HEADERS==x", "cannot have the header ''")]
    [InlineData("_ENDPOINT=collector _TRACES_HEADERS=Date=never", "cannot have the header 'Date'")]
    [InlineData("_ENDPOINT=collector _HEADERS=Content-Type=text/plain", "cannot have the header 'Content-Type'")]
    [InlineData("_ENDPOINT=collector _METRICS_TIMEOUT=10s", "milliseconds")]
    [InlineData("_ENDPOINT=collector _TRACES_CERTIFICATE=ca.pem", "use OTEL_EXPORTER_OTLP_CERTIFICATE")]
    [InlineData("_ENDPOINT=collector _TRACES_INSECURE=true", "no such setting")]
    [InlineData("_ENDPOINT=collector OTEL_SDK_DISABLED=1", "use true or false")]
    [InlineData("OTEL_SDK_DISABLED=true _TRACES_ENDPOINT=collector", "OTEL_SDK_DISABLED is true")]
    public void A_variable_that_has_no_effect_is_named_with_the_reason(string text, string reason)
    {
        (string name, string actual) = Assert.Single(Parse(text).FindIgnored());

        Assert.EndsWith(text.Split(' ')[^1].Split('=')[0], name, StringComparison.Ordinal);
        Assert.Contains(reason, actual, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("a=1,", "a=1,")]
    [InlineData("Authorization=Bearer%20x,a=x%2Cy,A=", "Authorization=Bearer%20x,a=x%2Cy,A=")]
    [InlineData("Content-Type=text/plain", null)]
    public void The_exporter_gets_only_headers_that_it_can_send(string headers, string? expected)
    {
        var options = new OtlpExporterOptions { Headers = headers };
        Parse($"_ENDPOINT=collector _HEADERS={headers}").Apply(OtlpVariables.Metrics, options);
        Assert.Equal(expected, options.Headers);
    }

    private static OtlpVariables Parse(string text) => new(text.Split(' ', StringSplitOptions.RemoveEmptyEntries)
        .Select(variable => (variable[0] == '_' ? $"OTEL_EXPORTER_OTLP{variable}" : variable).Split('=', 2))
        .ToDictionary(parts => parts[0], parts => parts[1]));
}
