using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net;
using JobNode.Settings.Text;
using OpenTelemetry.Exporter;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Sends OTLP exports to the collector and logs failures. The library reports them only to an EventSource, which the native
/// binary does not support.
/// </summary>
/// <param name="logger">Receives the failures.</param>
/// <param name="signal">What it exports.</param>
/// <param name="mayUseGrpc">
/// Whether to fall back to gRPC if the collector does not speak HTTP/1.1. With no protocol configured, version 0.1 used HTTP on
/// every port, and later versions used gRPC.
/// </param>
internal sealed partial class OtlpHandler(ILogger<OtlpHandler> logger, string signal, bool mayUseGrpc)
    : DelegatingHandler(new SocketsHttpHandler())
{
    private const string Protocol = "OTEL_EXPORTER_OTLP_PROTOCOL";

    private bool _usesGrpc;
    private bool _isFailing;

    /// <summary>The number of failed exports, by signal.</summary>
    public static ConcurrentDictionary<string, long> Dropped { get; } =
        new([KeyValuePair.Create(OtlpVariables.Metrics, 0L), KeyValuePair.Create(OtlpVariables.Traces, 0L)]);

    private bool CanFallBackToGrpc => mayUseGrpc && !_usesGrpc;

    /// <summary>Configures the exporter that has the signal as its name.</summary>
    public static void Configure(IServiceCollection services, OtlpVariables variables, string signal) =>
        services.AddOptions<OtlpExporterOptions>(signal).PostConfigure<ILogger<OtlpHandler>>((options, logger) =>
        {
            bool isProtocolGuessed = variables.Apply(signal, options);
            if (!variables.HasCertificate)
            {
                options.HttpClientFactory = () => new HttpClient(new OtlpHandler(logger, signal, isProtocolGuessed))
                {
                    Timeout = TimeSpan.FromMilliseconds(options.TimeoutMilliseconds),
                };
            }
        });

    public static void WarnOfIgnored(OtlpVariables variables, ILogger<OtlpHandler> logger)
    {
        foreach ((string name, string reason) in variables.FindIgnored())
        {
            LogIgnoredVariable(logger, name, reason);
        }
    }

    protected override HttpResponseMessage Send(HttpRequestMessage request, CancellationToken cancellationToken) =>
        SendAsync(request, cancellationToken).GetAwaiter().GetResult();

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        try
        {
            HttpResponseMessage response;
            if (_usesGrpc)
            {
                response = await SendByGrpcAsync(request, cancellationToken);
            }
            else
            {
                response = await base.SendAsync(request, cancellationToken);
            }

            if (CanFallBackToGrpc && response.StatusCode == HttpStatusCode.BadRequest)
            {
                throw new HttpRequestException(HttpRequestError.VersionNegotiationError, "it does not support HTTP/1.1");
            }

            RecordResult(request, response.IsSuccessStatusCode ? null : $"it responded with status {(int)response.StatusCode}");
            return response;
        }
        catch (HttpRequestException error) when (CanFallBackToGrpc && error.HttpRequestError != HttpRequestError.ConnectionError)
        {
            _usesGrpc = true;
            return await SendAsync(request, cancellationToken);
        }
        catch (HttpRequestException error)
        {
            _usesGrpc = false;
            string failure = error.HttpRequestError == HttpRequestError.SecureConnectionError
                ? "the TLS handshake failed. Set OTEL_EXPORTER_OTLP_CERTIFICATE to its CA, or use http:// if it has no TLS"
                : error.Message;
            RecordResult(request, failure);
            throw;
        }
    }

    /// <summary>Sends the same payload as a unary gRPC call, prefixed with the compression flag and the length.</summary>
    private async Task<HttpResponseMessage> SendByGrpcAsync(HttpRequestMessage request, CancellationToken token)
    {
        byte[] message = await request.Content!.ReadAsByteArrayAsync(token);
        string? compression = request.Content.Headers.ContentEncoding.SingleOrDefault();
        byte[] frame = [(byte)(compression is null ? 0 : 1), 0, 0, 0, 0, .. message];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), message.Length);
        string service = signal == OtlpVariables.Traces ? "trace.v1.Trace" : "metrics.v1.Metrics";
        using var converted = new HttpRequestMessage(
            HttpMethod.Post, new Uri(request.RequestUri!, $"/opentelemetry.proto.collector.{service}Service/Export"))
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Content = new ByteArrayContent(frame) { Headers = { ContentType = new("application/grpc") } },
        };
        foreach ((string name, IEnumerable<string> values) in request.Headers)
        {
            converted.Headers.TryAddWithoutValidation(name, values);
        }

        if (compression is not null)
        {
            converted.Headers.Add("grpc-encoding", compression);
        }

        converted.Headers.TE.Add(new("trailers"));
        using HttpResponseMessage response = await base.SendAsync(converted, token);
        await response.Content.LoadIntoBufferAsync(token);
        bool isAccepted = response.IsSuccessStatusCode && FindGrpcStatus(response) == "0";
        return new HttpResponseMessage(isAccepted ? HttpStatusCode.OK : HttpStatusCode.BadGateway);
    }

    /// <summary>The status is a trailer, or a header if the response has no body.</summary>
    private static string? FindGrpcStatus(HttpResponseMessage response)
    {
        if (response.TrailingHeaders.TryGetValues("grpc-status", out IEnumerable<string>? trailer))
        {
            return trailer.Single();
        }

        return response.Headers.TryGetValues("grpc-status", out IEnumerable<string>? header) ? header.Single() : null;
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
        + $"{Protocol} right? It can be grpc or http/protobuf.", EventName = "LogFailure")]
    private static partial void LogFailure(ILogger logger, string address, string failure);

    [LoggerMessage(2, LogLevel.Warning, "The variable {Name} is ignored: {Reason}.", EventName = "LogIgnoredVariable")]
    private static partial void LogIgnoredVariable(ILogger logger, string name, string reason);
}
