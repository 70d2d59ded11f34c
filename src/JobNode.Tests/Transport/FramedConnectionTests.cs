using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class FramedConnectionTests
{
    [Fact]
    public void Messages_of_any_size_arrive_whole_whether_or_not_their_receiver_blocks()
    {
        var random = new Random(1);
        AppendRequest[] messages = [new(), .. Enumerable.Range(0, 60).Select(i => Create(random.Next(1 << (i % 20))))];
        var connection = new MemoryStream();
        using var line = new FramedConnection(connection);
        foreach (AppendRequest message in messages)
        {
            line.Send(message);
            line.Send(message);
        }

        // The last one is cut off.
        line.Send(Create(100));
        connection.SetLength(connection.Length - 1);
        connection.Position = 0;
        foreach (AppendRequest message in messages)
        {
            Assert.Equal(message, line.Receive(AppendRequest.Parser));
            Assert.Equal(message, line.Receive(AppendRequest.Parser));
        }

        Assert.ThrowsAny<IOException>(() => line.Receive(AppendRequest.Parser));

        AppendRequest Create(int bytes) => new() { Entries = { ByteString.CopyFrom(random.GetItems("abc"u8, bytes)) } };
    }
}
