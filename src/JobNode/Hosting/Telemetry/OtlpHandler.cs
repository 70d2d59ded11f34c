using System.Collections.Concurrent;
using JobNode.Settings.Text;
using OpenTelemetry.Exporter;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Logs and counts failed OTLP exports. The library reports them only to an EventSource, which the native binary does not
/// support.
/// </summary>
/// <param name="logger">Receives the failures.</param>
/// <param name="signal">What it exports.</param>
/// <param name="client">The library's own client, which has the certificates that the variables name.</param>
internal sealed partial class OtlpHandler(ILogger<OtlpHandler> logger, string signal, HttpClient client) : HttpMessageHandler
{
    private bool _isFailing;

    /// <summary>The number of failed exports, by signal.</summary>
    public static ConcurrentDictionary<string, long> Dropped { get; } =
        new([KeyValuePair.Create(OtlpVariables.Metrics, 0L), KeyValuePair.Create(OtlpVariables.Traces, 0L)]);

    /// <summary>Configures the exporter that has the signal as its name.</summary>
    public static void Configure(IServiceCollection services, OtlpVariables variables, string signal) =>
        services.AddOptions<OtlpExporterOptions>(signal).PostConfigure<ILogger<OtlpHandler>>((options, logger) =>
        {
            variables.Apply(signal, options);
            Func<HttpClient> createClient = options.HttpClientFactory;
            options.HttpClientFactory = () => new HttpClient(new OtlpHandler(logger, signal, createClient()))
            {
                Timeout = TimeSpan.FromMilliseconds(options.TimeoutMilliseconds),
            };
        });

    protected override HttpResponseMessage Send(HttpRequestMessage request, CancellationToken cancellationToken) =>
        SendAsync(request, cancellationToken).GetAwaiter().GetResult();

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        // HttpClient refuses a request that has already passed through one.
        using var copy = new HttpRequestMessage(request.Method, request.RequestUri)
        {
            Version = request.Version,
            VersionPolicy = request.VersionPolicy,
            Content = request.Content,
        };
        foreach ((string name, IEnumerable<string> values) in request.Headers)
        {
            copy.Headers.TryAddWithoutValidation(name, values);
        }

        try
        {
            HttpResponseMessage response = await client.SendAsync(copy, cancellationToken);
            RecordResult(request, FindFailure(response));
            return response;
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            RecordResult(request, error switch
            {
                OperationCanceledException => "it did not respond in time",
                HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } =>
                    "the TLS handshake failed. Set OTEL_EXPORTER_OTLP_CERTIFICATE to its CA, or use http:// if it has no TLS",
                _ => error.Message,
            });
            throw;
        }
    }

    protected override void Dispose(bool disposing)
    {
        client.Dispose();
        base.Dispose(disposing);
    }

    private static string? FindFailure(HttpResponseMessage response)
    {
        if (!response.IsSuccessStatusCode)
        {
            return $"it responded with status {(int)response.StatusCode}";
        }

        // A gRPC status is a trailer, or a header if the response has no body.
        string? status = response.TrailingHeaders.Concat(response.Headers)
            .FirstOrDefault(header => header.Key.Equals("grpc-status", StringComparison.OrdinalIgnoreCase)).Value?.First();
        return status is null or "0" ? null : $"it responded with gRPC status {status}";
    }

    private void RecordResult(HttpRequestMessage request, string? failure)
    {
        if (failure is not null)
        {
            Dropped.AddOrUpdate(signal, 1, (_, count) => count + 1);
            if (!_isFailing)
            {
                LogFailure(logger, Printable.WithoutPassword($"{request.RequestUri}"), failure);
            }
        }

        _isFailing = failure is not null;
    }

    [LoggerMessage(1, LogLevel.Warning, "The telemetry collector at {Address} does not accept metrics or traces: {Failure}. Is "
        + "OTEL_EXPORTER_OTLP_PROTOCOL right? It can be grpc or http/protobuf.", EventName = "LogFailure")]
    private static partial void LogFailure(ILogger logger, string address, string failure);
}
