using System.Threading.Channels;
using JobNode.Protocol;

namespace JobNode.Membership.Reports;

/// <summary>A runner's stream to this leader. A node's own is a <see cref="NodeSession"/>, and each device has another.</summary>
/// <param name="name">A new stream with the same name replaces this one.</param>
internal class RunnerLink(string name) : IDisposable
{
    private readonly Channel<FromLeader> _outbox = Channel.CreateUnbounded<FromLeader>();
    private volatile bool _isClosed;

    public string Name => name;

    public bool IsConnected => !_isClosed;

    /// <summary>Completes when the link is closed.</summary>
    public ChannelReader<FromLeader> Outbox => _outbox.Reader;

    /// <summary>Queues a message. It is dropped if the link is closed.</summary>
    public void Send(FromLeader message) => _outbox.Writer.TryWrite(message);

    public void Dispose()
    {
        _isClosed = true;
        _outbox.Writer.TryComplete();
    }
}
