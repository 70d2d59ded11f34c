using System.IO.Pipelines;
using JobNode.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;

namespace JobNode.Hosting.Http2;

/// <summary>
/// Sizes the HTTP/2 receive windows of the API port. An upload travels at one window per round trip, and one that waits holds a
/// window of memory. Kestrel gives every stream the same, which on a small node is either slow or too much for a crowd. So there
/// a stream starts with a small window, and a few of those that are being read get a large one.
/// </summary>
/// <remarks>Preferring HTTP/1.1 instead would make clients that multiplex run out of connections.</remarks>
internal sealed class StreamWindows(NodeOptions options)
{
    /// <summary>Kestrel's default.</summary>
    public const int LargeBytes = 768 << 10;

    public const int MaxLarge = 16;

    private int _largeCount;

    public int InitialBytes { get; } = options.StreamWindowBytes ?? (int)Math.Min(ReadAhead.AffordableBytes, LargeBytes);

    /// <summary>How many streams have a large window that they did not start with.</summary>
    public int LargeCount => Volatile.Read(ref _largeCount);

    /// <summary>Clients can use HTTP/2 only with TLS. A large node leaves their windows to Kestrel.</summary>
    private bool IsNeeded => options.ApiTls is not null && InitialBytes < LargeBytes;

    /// <summary>These limits hold for the cluster port too.</summary>
    public void Configure(Http2Limits limits)
    {
        // Kestrel reopens a window only once half of it was read, so only half of each can be relied on.
        if (options.ApiTls is not null)
        {
            // Waiting streams must not use up the window of their connection.
            limits.InitialConnectionWindowSize = 2 * ((limits.MaxStreamsPerConnection * InitialBytes) + (MaxLarge * LargeBytes));
        }

        if (IsNeeded)
        {
            limits.InitialStreamWindowSize = 2 * LargeBytes;
        }
    }

    /// <summary>This must follow TLS.</summary>
    public void UseOn(ListenOptions port)
    {
        if (IsNeeded)
        {
            port.Use(next => connection => IsHttp2(connection) ? ServeAsync(connection, next) : next(connection));
        }
    }

    /// <summary>This must precede all middleware that reads a body.</summary>
    public void UseOn(WebApplication app)
    {
        if (IsNeeded)
        {
            app.Use((http, next) => http.Features.Get<FrameRelay>() is { } relay ? ServeAsync(http, relay, next) : next(http));
        }
    }

    public bool TryAcquireLarge()
    {
        int count = LargeCount;
        return count < MaxLarge && Interlocked.CompareExchange(ref _largeCount, count + 1, count) == count;
    }

    public void ReleaseLarge() => Interlocked.Decrement(ref _largeCount);

    private static bool IsHttp2(ConnectionContext connection) =>
        connection.Features.Get<ITlsApplicationProtocolFeature>()?.ApplicationProtocol.Span.SequenceEqual("h2"u8) == true;

    private async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        IDuplexPipe client = connection.Transport;
        await using var relay = new FrameRelay(client.Output, InitialBytes);
        connection.Features.Set(relay);
        connection.Transport = new Transport(new PaddingReader(client.Input, relay.Grant), relay.Writer);
        await next(connection);
    }

    private async Task ServeAsync(HttpContext http, FrameRelay relay, RequestDelegate next)
    {
        int stream = http.Features.GetRequiredFeature<IHttp2StreamIdFeature>().StreamId;
        using var body = new WindowedBody(http.Request.BodyReader, this, bytes => relay.Grant(stream, bytes));
        http.Request.Body = body.AsStream(leaveOpen: true);
        http.Features.Set<IRequestBodyPipeFeature>(body);
        await next(http);
    }

    private sealed record Transport(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
