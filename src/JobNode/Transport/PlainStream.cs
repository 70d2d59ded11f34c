using Google.Protobuf;
using Grpc.Core;

namespace JobNode.Transport;

/// <summary>Lets a plain connection take the place of a stream of gRPC.</summary>
internal sealed class PlainStream<TSent, TReceived>(
    FramedConnection line, MessageParser<TReceived> parser, int bytesMax = FramedConnection.MaxMessageBytes)
    : IAsyncStreamWriter<TSent>, IAsyncStreamReader<TReceived>
    where TSent : IMessage
    where TReceived : IMessage<TReceived>
{
    public TReceived Current { get; private set; } = default!;

    public WriteOptions? WriteOptions { get; set; }

    public Task WriteAsync(TSent message) => WriteAsync(message, CancellationToken.None);

    public Task WriteAsync(TSent message, CancellationToken cancellationToken) =>
        line.SendAsync(message, cancellationToken).AsTask();

    /// <exception cref="IOException">The connection has ended.</exception>
    public async Task<bool> MoveNext(CancellationToken cancellationToken)
    {
        Current = await line.ReceiveAsync(parser, bytesMax, cancellationToken);
        return true;
    }
}
