using System.Buffers.Binary;
using Google.Protobuf;
using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>
/// Sends and receives messages over a connection, each after its length. One caller at a time may send, and another receive.
/// Threads that block wait in the system itself, which wakes them sooner than .NET could.
/// Whatever the connection throws becomes an <see cref="IOException"/>: sockets, TLS and buffers each report its end in their own
/// way, even as <see cref="NotSupportedException"/>.
/// </summary>
/// <param name="connection">Is disposed of with this.</param>
/// <param name="progress">Counts the pieces of long messages that <see cref="Receive"/> gets.</param>
internal sealed class FramedConnection(Stream connection, TransferProgress? progress = null) : IDisposable
{
    public const int MaxMessageBytes = 1 << 30;

    private const int LengthBytes = 4;
    private const int BufferBytes = 64 << 10;

    private readonly byte[] _sendBuffer = new byte[BufferBytes];
    private readonly byte[] _receiveBuffer = new byte[BufferBytes];

    /// <summary>Gets a short message together with its length, in one system call.</summary>
    private BufferedStream Incoming => field ??= new(connection);

    /// <exception cref="IOException">The connection has ended.</exception>
    public void Send(IMessage message)
    {
        Memory<byte> bytes = Frame(message);
        try
        {
            connection.Write(bytes.Span);
        }
        catch (Exception error) when (error is not IOException)
        {
            throw Closed(error);
        }
    }

    /// <exception cref="IOException">The connection has ended, or this is not such a message.</exception>
    public T Receive<T>(MessageParser<T> parser, int maxBytes = MaxMessageBytes)
        where T : IMessage<T>
    {
        try
        {
            Incoming.ReadExactly(_receiveBuffer, 0, LengthBytes);
            Span<byte> message = GetReceiveBuffer(maxBytes).Span;
            Span<byte> rest = message;
            while (rest.Length > TransferProgress.SmallMessageBytes)
            {
                rest = rest[Incoming.ReadAtLeast(rest, minimumBytes: 1)..];
                progress?.Step();
            }

            Incoming.ReadExactly(rest);
            return parser.ParseFrom(message);
        }
        catch (Exception error) when (error is not IOException)
        {
            throw Closed(error);
        }
    }

    /// <summary>Any thread may call this, to end the waits of the others.</summary>
    public void Dispose() => connection.Dispose();

    private static IOException Closed(Exception cause) => new($"The connection has ended: {cause.Message}", cause);

    private Memory<byte> Frame(IMessage message)
    {
        int length = message.CalculateSize();
        Memory<byte> buffer = BufferFor(LengthBytes + length, _sendBuffer);
        BinaryPrimitives.WriteInt32LittleEndian(buffer.Span, length);
        message.WriteTo(buffer.Span[LengthBytes..]);
        return buffer;
    }

    /// <summary>Returns a buffer for the message whose length has just been received.</summary>
    private Memory<byte> GetReceiveBuffer(int maxBytes)
    {
        int length = BinaryPrimitives.ReadInt32LittleEndian(_receiveBuffer);
        return length < 0 || length > maxBytes
            ? throw new IOException($"A message claims to have {length} bytes.")
            : BufferFor(length, _receiveBuffer);
    }

    /// <summary>Long messages are rare, so their memory is not kept.</summary>
    private static Memory<byte> BufferFor(int length, byte[] reusable) =>
        length <= reusable.Length ? reusable.AsMemory(0, length) : new byte[length];
}
