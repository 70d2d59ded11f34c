using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;

namespace JobNode.Bench.Peers;

/// <summary>A TCP relay on loopback that adds a round-trip time. It limits neither the bandwidth nor the window.</summary>
internal sealed class DistantLink : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly IPEndPoint _target;
    private readonly TimeSpan _roundTrip;

    public DistantLink(IPEndPoint target, TimeSpan roundTrip)
    {
        (_target, _roundTrip) = (target, roundTrip);
        _listener.Start();

        // Ends with an exception when the listener is disposed, as each relay does when a peer goes away.
        _ = AcceptAsync();
    }

    public string Address => $"{_listener.LocalEndpoint}";

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync()
    {
        while (true)
        {
            _ = RelayAsync(await _listener.AcceptTcpClientAsync());
        }
    }

    private async Task RelayAsync(TcpClient client)
    {
        using TcpClient near = client, far = new() { NoDelay = true };
        near.NoDelay = true;

        // The handshake.
        await Task.Delay(_roundTrip);
        await far.ConnectAsync(_target);
        await Task.WhenAny(CopyAsync(near.GetStream(), far.GetStream()), CopyAsync(far.GetStream(), near.GetStream()));
    }

    private async Task CopyAsync(Stream source, Stream sink)
    {
        var inFlight = Channel.CreateUnbounded<(byte[] Bytes, long SentAt)>();
        Task delivering = DeliverAsync();
        byte[] buffer = new byte[1 << 16];
        while (await source.ReadAsync(buffer) is > 0 and int length)
        {
            await inFlight.Writer.WriteAsync((buffer[..length], Stopwatch.GetTimestamp()));
        }

        inFlight.Writer.Complete();
        await delivering;

        async Task DeliverAsync()
        {
            await foreach ((byte[] bytes, long sentAt) in inFlight.Reader.ReadAllAsync())
            {
                TimeSpan left = (_roundTrip / 2) - Stopwatch.GetElapsedTime(sentAt);
                await Task.Delay(Math.Max(0, (int)Math.Round(left.TotalMilliseconds)));
                await sink.WriteAsync(bytes);
            }
        }
    }
}
