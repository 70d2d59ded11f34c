using System.Net;
using JobNode.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;

namespace JobNode.Hosting;

/// <summary>
/// Limits how much of an upload Kestrel receives before it is read, because a waiting request holds that much. It is the API
/// port's own transport: the cluster port keeps Kestrel's 1 MiB, with which snapshots travel a tenth faster.
/// </summary>
internal sealed class ReadAhead(NodeOptions options, IOptionsFactory<SocketTransportOptions> defaults, ILoggerFactory loggers)
    : IConnectionListenerFactory, IConnectionListenerFactorySelector
{
    /// <summary>The size of a TLS record.</summary>
    private const int MinBytes = 16 << 10;

    /// <summary>More is slower for concurrent uploads, whose bytes have left the CPU cache when they are hashed.</summary>
    private const int MaxBytes = 128 << 10;

    /// <summary>
    /// The limit, and the size of the <see cref="ReceiveBuffers"/>: 16 KiB per 512 MiB of a container. Even 4,096 connections
    /// then take only a sixth of the heap.
    /// </summary>
    public static int Bytes => (int)Math.Clamp(MemoryShares.HeapBytes / 6 / 4096, MinBytes, MaxBytes);

    public bool CanBind(EndPoint endpoint) => endpoint is IPEndPoint address && address.Port == options.Listen.Port;

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        SocketTransportOptions sockets = defaults.Create(Options.DefaultName);
        sockets.MaxReadBufferSize = Bytes;
        return new SocketTransportFactory(Options.Create(sockets), loggers).BindAsync(endpoint, cancellationToken);
    }
}
