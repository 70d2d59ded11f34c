using System.Net.Sockets;
using System.Threading.Channels;

namespace JobNode.Platform;

/// <summary>Accepts a connection only once its first bytes have arrived, or a second has passed without any.</summary>
internal sealed class DeferredAcceptor
{
    private const int Backlog = 512;
    private const int TimeoutSeconds = 1;

    private readonly Socket _listener;

    /// <summary>The connections whose first bytes have arrived; null if the kernel defers them.</summary>
    private readonly Channel<Socket>? _ready;

    /// <param name="listener">A bound socket. Disposing it stops this acceptor.</param>
    /// <param name="usesKernel">Whether to use Linux's TCP_DEFER_ACCEPT. Waiting in .NET would make the socket non-blocking, and
    /// slow down every later synchronous read.</param>
    internal DeferredAcceptor(Socket listener, bool usesKernel)
    {
        const int DeferAccept = 9;
        _listener = listener;
        if (usesKernel)
        {
            listener.SetRawSocketOption((int)SocketOptionLevel.Tcp, DeferAccept, BitConverter.GetBytes(TimeoutSeconds));
        }

        listener.Listen(Backlog);
        if (!usesKernel)
        {
            _ready = Channel.CreateUnbounded<Socket>();
            _ = AcceptAllAsync(_ready.Writer);
        }
    }

    public static DeferredAcceptor Listen(Socket listener) => new(listener, usesKernel: OperatingSystem.IsLinux());

    /// <returns>The next connection, or null once the listener is disposed.</returns>
    public async ValueTask<Socket?> AcceptAsync(CancellationToken cancellation)
    {
        if (_ready is null)
        {
            return await AcceptAnyAsync(cancellation);
        }

        if (await _ready.Reader.WaitToReadAsync(cancellation) && _ready.Reader.TryRead(out Socket? socket))
        {
            return socket;
        }

        return null;
    }

    private static async Task WaitForDataAsync(Socket socket, ChannelWriter<Socket> ready)
    {
        // An empty read consumes nothing. If it fails, the next one tells the connection's handler.
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(TimeoutSeconds));
        await ((Task)socket.ReceiveAsync(Memory<byte>.Empty, timeout.Token).AsTask())
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!ready.TryWrite(socket))
        {
            socket.Dispose();
        }
    }

    private async Task AcceptAllAsync(ChannelWriter<Socket> ready)
    {
        while (await AcceptAnyAsync(CancellationToken.None) is { } socket)
        {
            _ = WaitForDataAsync(socket, ready);
        }

        ready.Complete();
    }

    private async ValueTask<Socket?> AcceptAnyAsync(CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                return await _listener.AcceptAsync(cancellation);
            }
            catch (Exception error) when (error is ObjectDisposedException
                or SocketException { SocketErrorCode: SocketError.OperationAborted })
            {
                return null;
            }
            catch (SocketException)
            {
                // The connection was reset while in the backlog.
            }
        }
    }
}
