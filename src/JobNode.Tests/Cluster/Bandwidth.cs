using System.Diagnostics;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>One direction of the link between two nodes, shared by all their connections.</summary>
internal sealed class Bandwidth
{
    private readonly Lock _lock = new();
    private readonly long _startedAt = Stopwatch.GetTimestamp();
    private TimeSpan _busyUntil;
    private long _bytes;

    /// <summary>Null if unlimited.</summary>
    public long? BytesPerSecond { get; set; }

    /// <summary>Total bytes sent.</summary>
    public long Bytes => Interlocked.Read(ref _bytes);

    /// <summary>Queues bytes behind those in flight.</summary>
    /// <returns>The time until they arrive.</returns>
    public TimeSpan Reserve(int bytes)
    {
        Interlocked.Add(ref _bytes, bytes);
        if (BytesPerSecond is not { } rate)
        {
            return TimeSpan.Zero;
        }

        lock (_lock)
        {
            TimeSpan now = Stopwatch.GetElapsedTime(_startedAt);
            _busyUntil = (_busyUntil > now ? _busyUntil : now) + TimeSpan.FromSeconds((double)bytes / rate);
            return _busyUntil - now;
        }
    }
}

/// <summary>The client end of a connection over a bandwidth-limited link.</summary>
internal sealed class ThrottledStream(Stream inner, Bandwidth sent, Bandwidth received) : Stream
{
    private const int PacketBytes = 4 << 10;

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    public override int Read(byte[] buffer, int offset, int count)
    {
        int read = inner.Read(buffer, offset, PacketOf(count, received));
        Sleep(received.Reserve(read));
        return read;
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        int read = await inner.ReadAsync(buffer[..PacketOf(buffer.Length, received)], cancellationToken);
        await RealTime.DelayAsync(received.Reserve(read), cancellationToken);
        return read;
    }

    public override void Write(byte[] buffer, int offset, int count)
    {
        for (int packet; count > 0; offset += packet, count -= packet)
        {
            packet = PacketOf(count, sent);
            Sleep(sent.Reserve(packet));
            inner.Write(buffer, offset, packet);
        }
    }

    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        for (int packet; !buffer.IsEmpty; buffer = buffer[packet..])
        {
            packet = PacketOf(buffer.Length, sent);
            await RealTime.DelayAsync(sent.Reserve(packet), cancellationToken);
            await inner.WriteAsync(buffer[..packet], cancellationToken);
        }
    }

    public override void Flush() => inner.Flush();

    public override Task FlushAsync(CancellationToken cancellationToken) => inner.FlushAsync(cancellationToken);

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        inner.Dispose();
        base.Dispose(disposing);
    }

    private static int PacketOf(int bytes, Bandwidth link) => link.BytesPerSecond is null ? bytes : Math.Min(bytes, PacketBytes);

    private static void Sleep(TimeSpan time)
    {
        if (time > TimeSpan.Zero)
        {
            RealTime.Sleep(time);
        }
    }
}
