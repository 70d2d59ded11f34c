using System.Net.Sockets;
using JobNode.Platform.Posix;
using JobNode.Platform.Windows;

namespace JobNode.Platform;

/// <summary>The socket operations that differ between systems.</summary>
internal static class Tcp
{
    /// <summary>Makes the connection fail within about three seconds if the peer's machine disappears.</summary>
    public static void EnableKeepAlive(Socket socket)
    {
        const int UserTimeout = 18;
        socket.NoDelay = true;
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, 1);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, 1);
        if (OperatingSystem.IsLinux())
        {
            // This also covers a connection with unacknowledged data.
            socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, UserTimeout, BitConverter.GetBytes(3_000));
        }
        else
        {
            socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, 3);
        }
    }

    /// <summary>Whether the peer has closed or reset the connection, even if some of its data is still unread.</summary>
    /// <remarks>Kestrel disposes such a socket before it cancels the request. The poll then sees an invalid descriptor, or one
    /// that has been reused, so the handle is checked after it.</remarks>
    public static bool IsClosedByPeer(Socket socket) => HasHangUp(socket) || socket.SafeHandle.IsClosed;

    /// <summary>How many bytes the peer has received. Zero if the socket is closed, or the system does not tell.</summary>
    public static long CountAcknowledgedBytes(Socket socket)
    {
        // TCP_INFO, and the offset of its tcpi_bytes_acked.
        const int Info = 11;
        const int Offset = 120;
        Span<byte> info = stackalloc byte[Offset + sizeof(long)];
        try
        {
            bool isKnown =
                OperatingSystem.IsLinux() && socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, Info, info) == info.Length;
            return isKnown ? BitConverter.ToInt64(info[Offset..]) : 0;
        }
        catch (ObjectDisposedException)
        {
            return 0;
        }
    }

    /// <summary>Names the usual reason on this system why a port cannot be bound. Null if there is none.</summary>
    public static string? FindPortOwner(int port, bool isWildcard, SocketError error) => error switch
    {
        // AirPlay listens on all addresses. With SO_REUSEADDR, which .NET sets, xnu lets a specific one be bound beside it.
        SocketError.AddressAlreadyInUse when OperatingSystem.IsMacOS() && isWildcard && port is 5000 or 7000 =>
            "macOS uses this port for its AirPlay Receiver. Turn that off in System Settings",
        SocketError.AccessDenied when OperatingSystem.IsWindows() =>
            "Windows has reserved this port, usually for Hyper-V or WSL, or another program has. Free it",
        _ => null,
    };

    private static bool HasHangUp(Socket socket)
    {
        if (OperatingSystem.IsWindows())
        {
            // WSAPOLLFD: the socket, then 16 bits each of requested and returned events.
            const int ReadNormal = 0x100;
            const int ErrorOrHangUp = 3;
            Span<nint> request = [socket.Handle, ReadNormal];
            return Win32.Poll(request, 1, timeoutMs: 0) > 0 && ((request[1] >> 16) & ErrorOrHangUp) != 0;
        }

        // macOS reports the end of the input as a hangup, and Linux as an event of its own.
        const short ReadHangUp = 0x2000;
        int events = Libc.Poll(socket.SafeHandle, OperatingSystem.IsMacOS() ? Libc.PollIn : ReadHangUp, timeoutMs: 0);
        return (events & (ReadHangUp | Libc.PollHangUp | Libc.PollError)) != 0;
    }
}
