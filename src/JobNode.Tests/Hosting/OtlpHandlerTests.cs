using System.Collections.Concurrent;
using System.Diagnostics;
using System.Security.Cryptography.X509Certificates;
using JobNode.Hosting.Telemetry;
using JobNode.Settings;
using JobNode.Tests.Security;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Logging.Testing;
using OpenTelemetry.Trace;

namespace JobNode.Tests.Hosting;

/// <summary>Runs the library's exporter against a collector.</summary>
public sealed class OtlpHandlerTests : IDisposable
{
    private const string Service = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";

    private readonly CertificateFolder _certificates = new();
    private readonly FakeLogCollector _log = new();
    private readonly ConcurrentQueue<string> _received = new();
    private readonly ApplicationLifetime _lifetime = new(NullLogger<ApplicationLifetime>.Instance);

    [Theory]
    [InlineData("http/protobuf", "/v1/traces")]
    [InlineData("grpc", Service)]
    public async Task Exports_use_the_headers_and_the_certificates(string protocol, string path)
    {
        TlsFiles own = _certificates.Make("node");
        await using WebApplication collector = await StartAsync(port => UseTls(port, ClientCertificateMode.RequireCertificate));

        long dropped = ExportTwice(
            collector,
            $"_PROTOCOL={protocol} _HEADERS=key=secret _CERTIFICATE={own.Ca} _CLIENT_CERTIFICATE={own.Certificate} "
            + $"_CLIENT_KEY={own.Key}");

        Assert.Equal([$"{path} secret", $"{path} secret"], _received);
        Assert.Equal(0, dropped);
        Assert.Empty(_log.Lines);
    }

    [Theory]
    [InlineData("_TRACES", "")]
    [InlineData("_TRACES", "_CERTIFICATE=missing _CLIENT_CERTIFICATE=missing _CLIENT_KEY=missing")]
    [InlineData("", "_METRICS_CERTIFICATE=missing _METRICS_CLIENT_CERTIFICATE=missing _METRICS_CLIENT_KEY=missing")]
    public async Task The_certificates_of_a_signal_override_the_general_ones_for_that_signal_only(string prefix, string unused)
    {
        TlsFiles own = _certificates.Make("node");
        await using WebApplication collector = await StartAsync(port => UseTls(port, ClientCertificateMode.RequireCertificate));

        long dropped = ExportTwice(
            collector,
            $"{prefix}_CERTIFICATE={own.Ca} {prefix}_CLIENT_CERTIFICATE={own.Certificate} {prefix}_CLIENT_KEY={own.Key} "
            + unused);

        Assert.Equal((2, 0), (_received.Count, dropped));
    }

    [Theory]
    [InlineData("_PROTOCOL=http/protobuf")]
    [InlineData("_PROTOCOL=http/protobuf _COMPRESSION=gzip")]
    [InlineData("_PROTOCOL=grpc")]
    [InlineData("_PROTOCOL=grpc _COMPRESSION=gzip")]
    public async Task An_export_that_a_busy_collector_refuses_is_repeated_and_does_not_count_as_dropped(string variables)
    {
        await using WebApplication collector = await StartAsync(port => UseTls(port, ClientCertificateMode.NoCertificate));

        long dropped = ExportTwice(collector, $"{variables} _HEADERS=key=busy _CERTIFICATE={_certificates.PathOf("ca.pem")}");

        Assert.Equal((3, 0), (_received.Count, dropped));
    }

    [Theory]
    [InlineData("http/protobuf", "gone")]
    [InlineData("grpc", "gone")]
    [InlineData("http/protobuf", "overloaded")]
    [InlineData("grpc", "overloaded")]
    public async Task A_node_that_stops_does_not_retry(string protocol, string key)
    {
        await using WebApplication collector = await StartAsync(port => UseTls(port, ClientCertificateMode.NoCertificate));
        _lifetime.StopApplication();

        long dropped = ExportTwice(
            collector, $"_PROTOCOL={protocol} _HEADERS=key={key} _CERTIFICATE={_certificates.PathOf("ca.pem")}");

        Assert.Equal((2, 2), (_received.Count, dropped));
    }

    [Theory]
    [InlineData("_HEADERS=key=overloaded _TIMEOUT=1000", "does not accept")]
    [InlineData("_HEADERS=key=refused", "status 401")]
    [InlineData("_HEADERS=key=refused _PROTOCOL=grpc", "gRPC status 16")]
    [InlineData("_HEADERS=key=stalled _TIMEOUT=100", "in time")]
    public async Task With_a_certificate_failed_exports_are_counted_and_logged_once(string variables, string failure)
    {
        await using WebApplication collector = await StartAsync(port => UseTls(port, ClientCertificateMode.NoCertificate));

        Assert.Equal(2, ExportTwice(collector, $"{variables} _CERTIFICATE={_certificates.PathOf("ca.pem")}"));
        Assert.Contains(failure, Assert.Single(_log.Lines));
        Assert.DoesNotContain("refused", _log.Lines[0]);
    }

    [Fact]
    public async Task The_warning_about_an_untrusted_collector_names_the_variable_for_its_CA()
    {
        await using WebApplication collector = await StartAsync(port => UseTls(port, ClientCertificateMode.NoCertificate));
        _lifetime.StopApplication(); // Saves the time of the retries.

        Assert.Equal(2, ExportTwice(collector, ""));
        Assert.Contains("Set OTEL_EXPORTER_OTLP_CERTIFICATE", Assert.Single(_log.Lines));
    }

    [Fact]
    public async Task The_warning_about_a_gRPC_collector_on_another_port_names_the_variable_for_the_protocol()
    {
        await using WebApplication collector = await StartAsync(port => port.Protocols = HttpProtocols.Http2);

        Assert.Equal(2, ExportTwice(collector, ""));
        Assert.Contains("OTEL_EXPORTER_OTLP_PROTOCOL", Assert.Single(_log.Lines));
        Assert.Equal(0, ExportTwice(collector, "_PROTOCOL=grpc"));
        Assert.Equal(2, _received.Count);
    }

    public void Dispose() => _certificates.Dispose();

    private void UseTls(ListenOptions port, ClientCertificateMode mode)
    {
        TlsFiles files = _certificates.Make("collector");
        port.UseHttps(X509Certificate2.CreateFromPemFile(files.Certificate, files.Key), https =>
        {
            https.ClientCertificateMode = mode;
            https.AllowAnyClientCertificate();
        });
    }

    private Task<WebApplication> StartAsync(Action<ListenOptions> listen) =>
        LocalServer.StartAsync(app => app.MapPost("/{**path}", ReceiveAsync), listen: listen);

    /// <summary>The header "key" selects the response.</summary>
    private async Task ReceiveAsync(HttpContext http)
    {
        await http.Request.Body.CopyToAsync(Stream.Null);
        string key = $"{http.Request.Headers["key"]}";
        _received.Enqueue($"{http.Request.Path} {key}");
        (int status, string grpcStatus) = key switch
        {
            "refused" => (StatusCodes.Status401Unauthorized, "16"),
            "overloaded" => (StatusCodes.Status503ServiceUnavailable, "14"),
            "busy" when _received.Count == 1 => (StatusCodes.Status503ServiceUnavailable, "14"),
            _ => (StatusCodes.Status200OK, "0"),
        };
        if (key == "stalled")
        {
            await Task.Delay(Timeout.InfiniteTimeSpan, TimeProvider.System, http.RequestAborted);
        }
        else if (key == "gone")
        {
            http.Abort();
        }
        else if (http.Request.Path == Service)
        {
            await http.Response.StartAsync();
            http.Response.AppendTrailer("grpc-status", grpcStatus);
        }
        else
        {
            http.Response.StatusCode = status;
            http.Response.Headers.RetryAfter = "0";
        }
    }

    /// <returns>The number of exports that were counted as dropped.</returns>
    private long ExportTwice(WebApplication collector, string text)
    {
        OtlpVariables variables = OtlpVariablesTests.Parse($"_ENDPOINT={collector.Urls.Single()} {text}");
        using var source = new ActivitySource($"{Guid.NewGuid()}");
        IServiceCollection services = new ServiceCollection()
            .AddSingleton<IConfiguration>(new ConfigurationBuilder().AddInMemoryCollection(variables.Configuration).Build())
            .AddSingleton<IHostApplicationLifetime>(_lifetime)
            .AddSingleton(_log.For<OtlpHandler>());
        OtlpHandler.Configure(services, variables, OtlpVariables.Traces);
        services.AddOpenTelemetry()
            .WithTracing(traces => traces.AddSource(source.Name).AddOtlpExporter(OtlpVariables.Traces, configure: null));

        long before = OtlpHandler.Dropped[OtlpVariables.Traces];
        using (ServiceProvider provider = services.BuildServiceProvider())
        {
            var tracer = provider.GetRequiredService<TracerProvider>();
            for (int export = 0; export < 2; export++)
            {
                source.StartActivity()!.Dispose();
                tracer.ForceFlush();
            }
        }

        return OtlpHandler.Dropped[OtlpVariables.Traces] - before;
    }
}
