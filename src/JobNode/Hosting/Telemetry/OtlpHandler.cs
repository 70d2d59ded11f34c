using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Net;
using OpenTelemetry.Exporter;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Sends to the collector at OTEL_EXPORTER_OTLP_ENDPOINT, and logs when that fails. The library only reports it to an event
/// source, which native binaries do not have.
/// </summary>
/// <param name="logger">The log.</param>
/// <param name="mayUseGrpc">Whether to try gRPC if the collector does not understand HTTP/1.1. Without a protocol, version 0.1
/// used that on every port, and later ones gRPC.</param>
internal sealed partial class OtlpHandler(ILogger<OtlpHandler> logger, bool mayUseGrpc) : DelegatingHandler(new SocketsHttpHandler())
{
    private const string Protocol = "OTEL_EXPORTER_OTLP_PROTOCOL";
    private const int GrpcPort = 4317;

    private bool _usesGrpc;
    private bool _isFailing;

    /// <summary>How many messages no collector has accepted, by their kind.</summary>
    public static ConcurrentDictionary<string, long> Dropped { get; } =
        new([KeyValuePair.Create("metrics", 0L), KeyValuePair.Create("traces", 0L)]);

    public static void Configure(OtlpExporterOptions options, ILogger<OtlpHandler> logger)
    {
        string? protocol = Environment.GetEnvironmentVariable(Protocol);
        bool isUnknown = string.IsNullOrEmpty(protocol) && options.Endpoint.Port != GrpcPort;
        if (isUnknown || protocol == "http/json")
        {
            // Collectors that accept JSON also accept this.
            options.Protocol = OtlpExportProtocol.HttpProtobuf;
        }

        // Only the library's own client can use certificates of OpenTelemetry's variables.
        if (!NodeMetrics.ReadVariables().Any(variable => variable.Key.EndsWith("_CERTIFICATE", StringComparison.Ordinal)))
        {
            options.HttpClientFactory = () => new HttpClient(new OtlpHandler(logger, isUnknown))
            {
                Timeout = TimeSpan.FromMilliseconds(options.TimeoutMilliseconds),
            };
        }
    }

    protected override HttpResponseMessage Send(HttpRequestMessage request, CancellationToken cancellationToken) =>
        SendAsync(request, cancellationToken).GetAwaiter().GetResult();

    protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        try
        {
            HttpResponseMessage response = await (_usesGrpc
                ? SendByGrpcAsync(request, cancellationToken)
                : base.SendAsync(request, cancellationToken));
            if (mayUseGrpc && !_usesGrpc && response.StatusCode == HttpStatusCode.BadRequest)
            {
                throw new HttpRequestException(HttpRequestError.VersionNegotiationError, "it does not understand HTTP/1.1");
            }

            RecordResult(request, response.IsSuccessStatusCode ? null : $"it answered {(int)response.StatusCode}");
            return response;
        }
        catch (HttpRequestException error) when (
            mayUseGrpc && !_usesGrpc && error.HttpRequestError != HttpRequestError.ConnectionError)
        {
            _usesGrpc = true;
            return await SendAsync(request, cancellationToken);
        }
        catch (HttpRequestException error)
        {
            _usesGrpc = false;
            RecordResult(request, error.Message);
            throw;
        }
    }

    /// <summary>Sends the same message as a call of gRPC, after a byte that says whether it is compressed, and its
    /// length.</summary>
    private async Task<HttpResponseMessage> SendByGrpcAsync(HttpRequestMessage request, CancellationToken cancellation)
    {
        byte[] message = await request.Content!.ReadAsByteArrayAsync(cancellation);
        string? compression = request.Content.Headers.ContentEncoding.SingleOrDefault();
        byte[] call = [(byte)(compression is null ? 0 : 1), 0, 0, 0, 0, .. message];
        BinaryPrimitives.WriteInt32BigEndian(call.AsSpan(1), message.Length);
        string service = KindOf(request) == "traces" ? "trace.v1.Trace" : "metrics.v1.Metrics";
        using var converted = new HttpRequestMessage(
            HttpMethod.Post, new Uri(request.RequestUri!, $"/opentelemetry.proto.collector.{service}Service/Export"))
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Content = new ByteArrayContent(call) { Headers = { ContentType = new("application/grpc") } },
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
        using HttpResponseMessage response = await base.SendAsync(converted, cancellation);
        await response.Content.LoadIntoBufferAsync(cancellation);
        IEnumerable<string>? status = null;
        bool isAccepted = response.IsSuccessStatusCode
            && (response.TrailingHeaders.TryGetValues("grpc-status", out status)
                || response.Headers.TryGetValues("grpc-status", out status))
            && status.Single() == "0";
        return new HttpResponseMessage(isAccepted ? HttpStatusCode.OK : HttpStatusCode.BadGateway);
    }

    private static string KindOf(HttpRequestMessage request) =>
        request.RequestUri!.AbsolutePath.Contains("trace", StringComparison.Ordinal) ? "traces" : "metrics";

    private void RecordResult(HttpRequestMessage request, string? failure)
    {
        if (failure is not null)
        {
            Dropped.AddOrUpdate(KindOf(request), 1, (_, count) => count + 1);
            if (!_isFailing)
            {
                LogFailure(logger, request.RequestUri, failure);
            }
        }

        _isFailing = failure is not null;
    }

    [LoggerMessage(1, LogLevel.Warning, "The telemetry collector at {Address} does not accept metrics or traces: {Failure}. Is "
        + $"{Protocol} right? It can be grpc or http/protobuf.", EventName = "LogFailure")]
    private static partial void LogFailure(ILogger logger, Uri? address, string failure);
}
