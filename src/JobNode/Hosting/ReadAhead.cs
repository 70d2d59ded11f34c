using JobNode.Settings;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace JobNode.Hosting;

/// <summary>Limits how much of an upload Kestrel receives before it is read. A waiting request holds that much.</summary>
internal static class ReadAhead
{
    /// <summary>The least that HTTP/2 allows.</summary>
    private const int MinBytes = 64 << 10;

    /// <summary>Kestrel's 1 MiB is slower for large uploads, whose bytes have left the CPU cache when they are hashed.</summary>
    private const int MaxSocketBytes = 128 << 10;

    /// <summary>What the node can afford per upload: 64 KiB in a container of 512 MiB, and 256 KiB in one of 1 GiB.</summary>
    private static long AffordableBytes => Math.Max((MemoryShares.HeapBytes - (256 << 20)) / 2048, MinBytes);

    public static void Limit(SocketTransportOptions sockets) =>
        sockets.MaxReadBufferSize = Math.Min(AffordableBytes, MaxSocketBytes);

    /// <summary>
    /// HTTP/2 reads ahead by its windows. These hold for both ports, and a snapshot travels at one window per round trip. So a
    /// node that is large enough for large snapshots keeps Kestrel's default.
    /// </summary>
    public static void Limit(Http2Limits http2)
    {
        http2.InitialStreamWindowSize = (int)Math.Min(AffordableBytes, http2.InitialStreamWindowSize);

        // Waiting streams must not use up the window of their connection. Kestrel reopens that only once half of it was read.
        http2.InitialConnectionWindowSize = 2 * http2.MaxStreamsPerConnection * http2.InitialStreamWindowSize;
    }
}
