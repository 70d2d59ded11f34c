using Google.Protobuf;
using JobNode.Jobs.Collections;

namespace JobNode.Jobs.Snapshots;

/// <summary>A snapshot's messages of one type. Their order does not matter, and they depend on no other section.</summary>
/// <param name="messages">Generated lazily.</param>
/// <param name="views">The tables that they are taken from.</param>
internal sealed class SnapshotSection(IEnumerable<IMessage> messages, params IFrozenTable[] views) : IDisposable
{
    /// <summary>Reading this many records holds up the state for a fraction of a millisecond.</summary>
    public const int PageSize = 2_048;

    private IEnumerator<IMessage>? _messages;

    public bool IsWritten { get; private set; }

    /// <summary>The memory of the old values that it holds.</summary>
    public long SavedBytes => views.Sum(view => view.SavedBytes);

    /// <param name="destination">It is never written during a read of the state.</param>
    public void WritePage(Stream destination)
    {
        _messages ??= messages.GetEnumerator();
        using var output = new CodedOutputStream(destination, bufferSize: 1 << 16, leaveOpen: true);
        for (int i = 0; i < PageSize; i++)
        {
            if (!_messages.MoveNext())
            {
                IsWritten = true;
                return;
            }

            output.WriteMessage(_messages.Current);
        }
    }

    /// <summary>Releases only the views, since another thread may be writing a page.</summary>
    public void Dispose() => Array.ForEach(views, view => view.Dispose());
}
