using JobNode.Runtime;

namespace JobNode.Storage;

/// <summary>Writes files that nobody waits for, on a thread of its own: a sync on a hung disk would block a pool thread for good.
/// Of several waiting writes of a file, only the last one runs.</summary>
internal sealed class BackgroundWriter : IAsyncDisposable
{
    /// <summary>Guards the fields below. No write runs under it.</summary>
    private readonly Lock _gate = new();
    private readonly Dictionary<object, Action> _waiting = [];
    private Task? _writing;
    private bool _isDisposed;

    /// <param name="owner">Identifies the file.</param>
    /// <param name="write">Handles its own I/O errors.</param>
    public void Post(object owner, Action write)
    {
        lock (_gate)
        {
            // After disposal, the directory may belong to the node's next run.
            if (!_isDisposed)
            {
                _waiting[owner] = write;
                _writing ??= OwnThread.RunAsync(WriteWaiting);
            }
        }
    }

    /// <summary>Waits for all writes.</summary>
    public ValueTask DisposeAsync()
    {
        lock (_gate)
        {
            _isDisposed = true;
            return new(_writing ?? Task.CompletedTask);
        }
    }

    private void WriteWaiting()
    {
        while (TakeWaiting() is { Length: > 0 } writes)
        {
            Array.ForEach(writes, write => write());
        }
    }

    private Action[] TakeWaiting()
    {
        lock (_gate)
        {
            Action[] writes = [.. _waiting.Values];
            _waiting.Clear();
            _writing = writes.Length == 0 ? null : _writing;
            return writes;
        }
    }
}
