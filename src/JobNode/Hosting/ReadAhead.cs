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
    /// <summary>The least that HTTP/2 allows.</summary>
    private const int MinBytes = 64 << 10;

    /// <summary>More is slower for concurrent uploads, whose bytes have left the CPU cache when they are hashed.</summary>
    private const int MaxSocketBytes = 128 << 10;

    /// <summary>
    /// The size of the <see cref="ReceiveBuffers"/>. A small node takes small ones, so that they suffice for a crowd: the garbage
    /// of unpooled buffers would make it refuse jobs.
    /// </summary>
    public static int BlockBytes => AffordableBytes < MaxSocketBytes ? MinBytes / 4 : MaxSocketBytes;

    /// <summary>What the node can afford per upload: 64 KiB in a container of 512 MiB, and 256 KiB in one of 1 GiB.</summary>
    public static long AffordableBytes => Math.Max((MemoryShares.HeapBytes - (256 << 20)) / 2048, MinBytes);

    public bool CanBind(EndPoint endpoint) => endpoint is IPEndPoint address && address.Port == options.Listen.Port;

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        SocketTransportOptions sockets = defaults.Create(Options.DefaultName);
        sockets.MaxReadBufferSize = Math.Min(AffordableBytes, MaxSocketBytes);
        return new SocketTransportFactory(Options.Create(sockets), loggers).BindAsync(endpoint, cancellationToken);
    }
}
