using System.Buffers.Binary;
using Google.Protobuf;
using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>
/// Length-prefixed protobuf messages over a stream. Supports one sender and one receiver at a time. I/O is synchronous, because
/// the kernel wakes a blocked thread sooner than .NET's async I/O would. Every failure surfaces as an <see cref="IOException"/>:
/// sockets, TLS and buffers each report a closed stream differently, even as <see cref="NotSupportedException"/>.
/// </summary>
/// <param name="connection">The stream, which this instance owns.</param>
/// <param name="progress">Advances as <see cref="Receive"/> reads the chunks of a large message.</param>
internal sealed class FramedConnection(Stream connection, TransferProgress? progress = null) : IDisposable
{
    public const int MaxMessageBytes = 1 << 30;

    private const int LengthBytes = 4;
    private const int BufferBytes = 64 << 10;

    private readonly byte[] _sendBuffer = new byte[BufferBytes];
    private readonly byte[] _receiveBuffer = new byte[BufferBytes];

    /// <summary>Reads are buffered, so that one system call gets a small message along with its length prefix.</summary>
    private BufferedStream Incoming => field ??= new(connection);

    /// <exception cref="IOException">The connection is closed.</exception>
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

    /// <exception cref="IOException">The connection is closed, or the message is malformed.</exception>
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
                int read = Incoming.ReadAtLeast(rest, minimumBytes: 1);
                rest = rest[read..];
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

    /// <summary>Any thread may call this, to unblock the sender and the receiver.</summary>
    public void Dispose() => connection.Dispose();

    private static IOException Closed(Exception cause) => new($"The connection is closed: {cause.Message}", cause);

    private Memory<byte> Frame(IMessage message)
    {
        int length = message.CalculateSize();
        Memory<byte> buffer = BufferFor(LengthBytes + length, _sendBuffer);
        BinaryPrimitives.WriteInt32LittleEndian(buffer.Span, length);
        message.WriteTo(buffer.Span[LengthBytes..]);
        return buffer;
    }

    /// <summary>Returns a buffer for the message whose length prefix was just read.</summary>
    private Memory<byte> GetReceiveBuffer(int maxBytes)
    {
        int length = BinaryPrimitives.ReadInt32LittleEndian(_receiveBuffer);
        if (length < 0 || length > maxBytes)
        {
            throw new IOException($"Invalid frame length: {length} bytes.");
        }

        return BufferFor(length, _receiveBuffer);
    }

    /// <summary>Large messages are rare, so their buffers are not retained.</summary>
    private static Memory<byte> BufferFor(int length, byte[] reusable) =>
        length <= reusable.Length ? reusable.AsMemory(0, length) : new byte[length];
}
