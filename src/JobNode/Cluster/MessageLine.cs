using System.Buffers.Binary;
using Google.Protobuf;

namespace JobNode.Cluster;

/// <summary>
/// Sends and receives messages over a connection, each after its length. One caller at a time may send, and another receive.
/// Threads that block wait in the system itself, which wakes them sooner than .NET could.
/// </summary>
internal sealed class MessageLine(Stream connection) : IDisposable
{
    public const int BytesMax = 1 << 30;

    private const int LengthBytes = 4;
    private const int KeptBytes = 64 << 10;

    private readonly byte[] _sent = new byte[KeptBytes];
    private readonly byte[] _received = new byte[KeptBytes];

    /// <summary>Gets a short message together with its length, in one system call.</summary>
    private readonly BufferedStream _incoming = new(connection);

    public void Send(IMessage message) => connection.Write(Pack(message).Span);

    public ValueTask SendAsync(IMessage message, CancellationToken token) => connection.WriteAsync(Pack(message), token);

    /// <exception cref="IOException">The connection has ended, or this is not such a message.</exception>
    public T Receive<T>(MessageParser<T> parser, int bytesMax = BytesMax)
        where T : IMessage<T>
    {
        _incoming.ReadExactly(_received, 0, LengthBytes);
        Span<byte> message = MakeRoom(bytesMax).Span;
        _incoming.ReadExactly(message);
        return parser.ParseFrom(message);
    }

    /// <inheritdoc cref="Receive"/>
    public async ValueTask<T> ReceiveAsync<T>(MessageParser<T> parser, int bytesMax, CancellationToken token)
        where T : IMessage<T>
    {
        await _incoming.ReadExactlyAsync(_received, 0, LengthBytes, token);
        Memory<byte> message = MakeRoom(bytesMax);
        await _incoming.ReadExactlyAsync(message, token);
        return parser.ParseFrom(message.Span);
    }

    /// <summary>Any thread may call this, to end the waits of the others.</summary>
    public void Dispose() => connection.Dispose();

    private Memory<byte> Pack(IMessage message)
    {
        int length = message.CalculateSize();
        Memory<byte> buffer = BufferFor(LengthBytes + length, _sent);
        BinaryPrimitives.WriteInt32LittleEndian(buffer.Span, length);
        message.WriteTo(buffer.Span[LengthBytes..]);
        return buffer;
    }

    /// <summary>Returns a buffer for the message whose length has just been received.</summary>
    private Memory<byte> MakeRoom(int bytesMax)
    {
        int length = BinaryPrimitives.ReadInt32LittleEndian(_received);
        return length < 0 || length > bytesMax
            ? throw new IOException($"A message claims to have {length} bytes.")
            : BufferFor(length, _received);
    }

    /// <summary>Long messages are rare, so their memory is not kept.</summary>
    private static Memory<byte> BufferFor(int length, byte[] kept) =>
        length <= kept.Length ? kept.AsMemory(0, length) : new byte[length];
}
