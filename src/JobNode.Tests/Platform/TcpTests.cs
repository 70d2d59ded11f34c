using System.Net;
using System.Net.Sockets;
using JobNode.Platform;
using JobNode.Tests.Support;

namespace JobNode.Tests.Platform;

public sealed class TcpTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_connection_is_accepted_with_its_first_bytes_unread_or_after_a_silence(bool prefersKernel)
    {
        using Socket listener = CreateSocket(), silent = CreateSocket(), talking = CreateSocket();
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        var acceptor = new DeferredAcceptor(listener, prefersKernel && OperatingSystem.IsLinux());
        await talking.ConnectAsync(listener.LocalEndPoint!);
        await talking.SendAsync(new byte[3]);
        await silent.ConnectAsync(listener.LocalEndPoint!);

        using Socket? first = await acceptor.AcceptAsync(CancellationToken.None);
        using Socket? second = await acceptor.AcceptAsync(CancellationToken.None);
        Assert.Equal([0, 3], new[] { first!.Available, second!.Available }.Order());

        ValueTask<Socket?> waiting = acceptor.AcceptAsync(CancellationToken.None);
        listener.Close();
        Assert.Null(await waiting);
    }

    [Fact]
    public async Task A_close_is_noticed_behind_unread_data()
    {
        using Socket listener = CreateSocket(), client = CreateSocket();
        listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        listener.Listen();
        await client.ConnectAsync(listener.LocalEndPoint!);
        await client.SendAsync(new byte[3]);
        using Socket server = await listener.AcceptAsync();
        await server.ReceiveAsync(Memory<byte>.Empty);
        Assert.False(Tcp.IsClosedByPeer(server));

        client.Close();
        await Wait.UntilAsync(() => Tcp.IsClosedByPeer(server), "the close arrives");
    }

    [Fact]
    public void A_socket_that_the_server_has_already_disposed_counts_as_closed()
    {
        Socket socket = CreateSocket();
        socket.Dispose();

        Assert.True(Tcp.IsClosedByPeer(socket));
    }

    private static Socket CreateSocket() => new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
}
