using System.Net.Sockets;
using Microsoft.AspNetCore.Connections.Features;

namespace JobNode.Api;

internal static class DisconnectExtensions
{
    /// <summary>
    /// Ends a request whose client has closed the connection. If this process was frozen, the request may have waited for
    /// minutes, and Kestrel notices the close only after it has started the request.
    /// </summary>
    public static void ThrowIfDisconnected(this HttpContext http)
    {
        // The first byte of Linux's TCP_INFO is the state of the connection.
        const int TcpInfo = 11;
        const byte Established = 1;
        http.RequestAborted.ThrowIfCancellationRequested();
        Span<byte> info = stackalloc byte[sizeof(int)];
        if (http.Features.Get<IConnectionSocketFeature>()?.Socket is { } socket
            && socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, TcpInfo, info) > 0
            && info[0] != Established)
        {
            throw new OperationCanceledException(http.RequestAborted);
        }
    }
}
