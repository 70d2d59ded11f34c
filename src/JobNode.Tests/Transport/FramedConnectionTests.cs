using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class FramedConnectionTests
{
    [Fact]
    public void Messages_of_any_size_arrive_intact_and_a_truncated_one_fails()
    {
        var random = new Random(1);
        AppendRequest[] messages = [new(), .. Enumerable.Range(0, 60).Select(i => Create(random.Next(1 << (i % 20))))];
        var stream = new MemoryStream();
        using var framed = new FramedConnection(stream);
        foreach (AppendRequest message in messages)
        {
            framed.Send(message);
            framed.Send(message);
        }

        // Truncate the last message.
        framed.Send(Create(100));
        stream.SetLength(stream.Length - 1);
        stream.Position = 0;
        foreach (AppendRequest message in messages)
        {
            Assert.Equal(message, framed.Receive(AppendRequest.Parser));
            Assert.Equal(message, framed.Receive(AppendRequest.Parser));
        }

        Assert.ThrowsAny<IOException>(() => framed.Receive(AppendRequest.Parser));

        AppendRequest Create(int bytes) => new() { Entries = { ByteString.CopyFrom(random.GetItems("abc"u8, bytes)) } };
    }
}
