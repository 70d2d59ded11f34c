using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace JobNode.Transport;

/// <summary>
/// The cluster port. Kestrel serves its HTTP connections. Those that begin with another byte are plain ones between voters,
/// because HTTP would delay every new job: new log entries come from the leader, and commands go there.
/// </summary>
internal sealed partial class PeerListener(
    NodeOptions options,
    Certificates certificates,
    JoinToken joinToken,
    IPeerHandler handler,
    IHostApplicationLifetime node,
    ILogger<PeerListener> logger)
    : IConnectionListenerFactory, IConnectionListenerFactorySelector
{
    /// <summary>The first byte. HTTP/2 begins with a letter, and TLS with 22.</summary>
    public const byte Preface = 0;

    /// <summary>One for each other voter, and some whose end has not been noticed yet.</summary>
    private const int MaxConnections = 16;
    private const int MaxHelloBytes = 16 << 10;
    private static readonly TimeSpan HelloTimeout = TimeSpan.FromSeconds(3);

    private int _connections;

    public bool CanBind(EndPoint endpoint) => (endpoint as IPEndPoint)?.Port == options.ClusterListen.Port;

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        ValueTask.FromResult<IConnectionListener>(new Listener(this, endpoint, logger));

    /// <summary>Ends a connection within three seconds if the other machine has vanished.</summary>
    public static void EnableKeepAlive(Socket socket)
    {
        const int UserTimeout = 18;
        socket.NoDelay = true;
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, 1);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, 1);
        socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, UserTimeout, BitConverter.GetBytes(3_000));
    }

    private bool TryServe(Socket socket)
    {
        byte[] first = [byte.MaxValue];
        if (socket.Available == 0 || socket.Receive(first, SocketFlags.Peek) == 0 || first[0] != Preface)
        {
            return false;
        }

        new Thread(() => Serve(socket)) { IsBackground = true, Name = "plain" }.Start();
        return true;
    }

    private void Serve(Socket socket)
    {
        try
        {
            using Socket ending = socket;
            if (Interlocked.Increment(ref _connections) <= MaxConnections)
            {
                EnableKeepAlive(socket);
                using var connection = new NetworkStream(socket);
                Serve(connection, socket);
            }
        }
        catch (Exception error) when (ClusterNetwork.IsTransportError(error))
        {
            // The other voter connects again. If this node refuses its certificate, that is logged.
        }
        catch (Exception error)
        {
            LogFailed(error);
        }
        finally
        {
            Interlocked.Decrement(ref _connections);
        }
    }

    private void Serve(NetworkStream connection, Socket socket)
    {
        connection.ReadTimeout = (int)HelloTimeout.TotalMilliseconds;
        connection.ReadByte();
        using SslStream? tls = certificates.ServerOptionsFor(socket.RemoteEndPoint) is { } options
            ? Secure(connection, options)
            : null;
        using var framed = new FramedConnection((Stream?)tls ?? connection, handler.Progress);
        PeerHello hello = framed.Receive(PeerHello.Parser, MaxHelloBytes);
        if (!joinToken.IsValid(hello.JoinToken) || !handler.Accepts(hello.Receiver, hello.ClusterId))
        {
            return;
        }

        connection.ReadTimeout = Timeout.Infinite;
        using ITimer? tokenCheck = joinToken.AbortWhenRevoked(hello.JoinToken, socket.Dispose);
        using ITimer? certificateCheck = certificates.AbortWhenRevoked(tls?.RemoteCertificate, socket.Dispose);
        using CancellationTokenRegistration stop = node.ApplicationStopping.Register(socket.Dispose);
        handler.Serve(framed);
    }

    private static SslStream Secure(NetworkStream connection, SslServerAuthenticationOptions options)
    {
        var secure = new SslStream(connection);
        secure.AuthenticateAsServer(options);
        return secure;
    }

    [LoggerMessage(1, LogLevel.Error, "A plain connection from another voter has failed.", EventName = "LogFailed")]
    private partial void LogFailed(Exception error);

    /// <summary>Accepts connections, as Kestrel's own listener does.</summary>
    private sealed class Listener : IConnectionListener
    {
        private const int Backlog = 512;

        private readonly PeerListener _port;
        private readonly Socket _socket;
        private readonly SocketConnectionContextFactory _connections;

        public Listener(PeerListener port, EndPoint endpoint, ILogger logger)
        {
            const int DeferAccept = 9;
            _port = port;
            _connections = new SocketConnectionContextFactory(new SocketConnectionFactoryOptions(), logger);
            _socket = SocketTransportOptions.CreateDefaultBoundListenSocket(endpoint);

            // The system hands over a connection once its first bytes are there.
            _socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, DeferAccept, BitConverter.GetBytes(1));
            _socket.Listen(Backlog);
        }

        public EndPoint EndPoint => _socket.LocalEndPoint!;

        public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default)
        {
            while (true)
            {
                Socket? socket = null;
                try
                {
                    socket = await _socket.AcceptAsync(cancellationToken);
                    socket.NoDelay = true;
                    if (!_port.TryServe(socket))
                    {
                        return _connections.Create(socket);
                    }
                }
                catch (Exception end) when (end is ObjectDisposedException
                    or SocketException { SocketErrorCode: SocketError.OperationAborted })
                {
                    return null;
                }
                catch (SocketException)
                {
                    // This connection has ended while it waited.
                    socket?.Dispose();
                }
            }
        }

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default)
        {
            _socket.Dispose();
            return ValueTask.CompletedTask;
        }

        public ValueTask DisposeAsync()
        {
            _socket.Dispose();
            _connections.Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
