using System.Buffers.Binary;
using System.Runtime.CompilerServices;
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
internal sealed class MessageLine(Stream connection, Progress? progress = null) : IDisposable
{
    public const int BytesMax = 1 << 30;

    private const int LengthBytes = 4;
    private const int KeptBytes = 64 << 10;

    private readonly byte[] _sent = new byte[KeptBytes];
    private readonly byte[] _received = new byte[KeptBytes];

    /// <summary>Gets a short message together with its length, in one system call.</summary>
    private BufferedStream Incoming => field ??= new(connection);

    /// <exception cref="IOException">The connection has ended.</exception>
    public void Send(IMessage message)
    {
        Memory<byte> bytes = Pack(message);
        try
        {
            connection.Write(bytes.Span);
        }
        catch (Exception error) when (error is not IOException)
        {
            throw Ended(error);
        }
    }

    /// <inheritdoc cref="Send"/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask SendAsync(IMessage message, CancellationToken token)
    {
        Memory<byte> bytes = Pack(message);
        try
        {
            await connection.WriteAsync(bytes, token);
        }
        catch (Exception error) when (error is not (IOException or OperationCanceledException))
        {
            throw Ended(error);
        }
    }

    /// <exception cref="IOException">The connection has ended, or this is not such a message.</exception>
    public T Receive<T>(MessageParser<T> parser, int bytesMax = BytesMax)
        where T : IMessage<T>
    {
        try
        {
            Incoming.ReadExactly(_received, 0, LengthBytes);
            Span<byte> message = MakeRoom(bytesMax).Span;
            Span<byte> rest = message;
            while (rest.Length > Progress.ShortBytes)
            {
                rest = rest[Incoming.ReadAtLeast(rest, minimumBytes: 1)..];
                progress?.Step();
            }

            Incoming.ReadExactly(rest);
            return parser.ParseFrom(message);
        }
        catch (Exception error) when (error is not IOException)
        {
            throw Ended(error);
        }
    }

    /// <inheritdoc cref="Receive"/>
    public async ValueTask<T> ReceiveAsync<T>(MessageParser<T> parser, int bytesMax, CancellationToken token)
        where T : IMessage<T>
    {
        try
        {
            await Incoming.ReadExactlyAsync(_received, 0, LengthBytes, token);
            Memory<byte> message = MakeRoom(bytesMax);
            await Incoming.ReadExactlyAsync(message, token);
            return parser.ParseFrom(message.Span);
        }
        catch (Exception error) when (error is not (IOException or OperationCanceledException))
        {
            throw Ended(error);
        }
    }

    /// <summary>Any thread may call this, to end the waits of the others.</summary>
    public void Dispose() => connection.Dispose();

    private static IOException Ended(Exception cause) => new($"The connection has ended: {cause.Message}", cause);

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
