using System.Text;

namespace JobNode.Bench.Peers;

/// <summary>A server or cluster that persists small messages.</summary>
internal interface IQueue : IAsyncDisposable
{
    static readonly byte[] Message = Encoding.ASCII.GetBytes(new string('m', 100));

    /// <summary>Sends <see cref="Message"/> and waits for the acknowledgment.</summary>
    Task PushAsync(int clientIndex);
}
