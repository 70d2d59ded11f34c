using System.Collections.Concurrent;
using System.Net;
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
/// <param name="stopping">Cancelled once the node stops.</param>
internal sealed partial class OtlpHandler(
    ILogger<OtlpHandler> logger, string signal, HttpClient client, CancellationToken stopping) : HttpMessageHandler
{
    /// <summary>The body of the last attempt, if that failed. A retry repeats it, so another body means that it was dropped.
    /// </summary>
    private byte[]? _failedBody;

    /// <summary>The number of exports that the library has given up, by signal.</summary>
    public static ConcurrentDictionary<string, long> Dropped { get; } =
        new([KeyValuePair.Create(OtlpVariables.Metrics, 0L), KeyValuePair.Create(OtlpVariables.Traces, 0L)]);

    /// <summary>Configures the exporter that has the signal as its name.</summary>
    public static void Configure(IServiceCollection services, OtlpVariables variables, string signal)
    {
        // The container disposes of the handler, which the library never does.
        services.AddKeyedSingleton(signal, (node, _) =>
        {
            // The outer client has the timeout.
            HttpClient client = variables.CreateClient(signal);
            client.Timeout = Timeout.InfiniteTimeSpan;
            CancellationToken stopping = node.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
            return new OtlpHandler(node.GetRequiredService<ILogger<OtlpHandler>>(), signal, client, stopping);
        });
        services.AddOptions<OtlpExporterOptions>(signal).PostConfigure<IServiceProvider>((options, node) =>
        {
            variables.Apply(signal, options);
            var handler = node.GetRequiredKeyedService<OtlpHandler>(signal);
            options.HttpClientFactory = () => new HttpClient(handler, disposeHandler: false)
            {
                Timeout = TimeSpan.FromMilliseconds(options.TimeoutMilliseconds),
            };
        });
    }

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

        byte[] body = await request.Content!.ReadAsByteArrayAsync(CancellationToken.None);
        try
        {
            HttpResponseMessage response = await client.SendAsync(copy, cancellationToken);
            string? failure = FindFailure(response);
            RecordResult(request, body, failure);
            if (failure is null || !stopping.IsCancellationRequested)
            {
                return response;
            }

            response.Dispose();
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            RecordResult(request, body, error switch
            {
                OperationCanceledException => "it did not respond in time",
                HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } =>
                    "the TLS handshake failed. Set OTEL_EXPORTER_OTLP_CERTIFICATE to its CA, or use http:// if it has no TLS",
                _ => error.Message,
            });
            if (!stopping.IsCancellationRequested)
            {
                throw;
            }
        }

        // After any other answer, the library might retry, and delay the stop by five seconds for each signal.
        return new HttpResponseMessage(HttpStatusCode.Gone);
    }

    protected override void Dispose(bool disposing)
    {
        if (_failedBody is not null)
        {
            CountDropped();
        }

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

    private void RecordResult(HttpRequestMessage request, byte[] body, string? failure)
    {
        if (_failedBody is not null && !body.SequenceEqual(_failedBody))
        {
            CountDropped();
        }

        if (_failedBody is null && failure is not null)
        {
            LogFailure(logger, Printable.WithoutPassword($"{request.RequestUri}"), failure);
        }

        _failedBody = failure is null ? null : body;
    }

    private void CountDropped() => Dropped.AddOrUpdate(signal, 1, (_, count) => count + 1);

    [LoggerMessage(1, LogLevel.Warning, "The telemetry collector at {Address} does not accept metrics or traces: {Failure}. Is "
        + "OTEL_EXPORTER_OTLP_PROTOCOL right? It can be grpc or http/protobuf.", EventName = "LogFailure")]
    private static partial void LogFailure(ILogger logger, string address, string failure);
}
