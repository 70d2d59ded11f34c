using JobNode.Runtime;

namespace JobNode.Storage;

/// <summary>
/// Runs fire-and-forget file writes on a dedicated thread, because an fsync on a hung disk would block a pool thread
/// indefinitely. Pending writes to the same file are coalesced: only the latest runs.
/// </summary>
internal sealed class BackgroundWriter : IAsyncDisposable
{
    /// <summary>Guards the fields below. No write runs under it.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<object, Action> _pending = [];
    private Task? _writing;
    private bool _isDisposed;

    /// <param name="owner">Identifies the file.</param>
    /// <param name="write">The write, which must handle its own I/O errors.</param>
    public void Post(object owner, Action write)
    {
        lock (_lock)
        {
            // After disposal, the directory may belong to the node's next instance.
            if (!_isDisposed)
            {
                _pending[owner] = write;
                _writing ??= DedicatedThread.RunAsync(WritePending);
            }
        }
    }

    /// <summary>Waits for the pending writes to finish.</summary>
    public ValueTask DisposeAsync()
    {
        lock (_lock)
        {
            _isDisposed = true;
            return new(_writing ?? Task.CompletedTask);
        }
    }

    private void WritePending()
    {
        while (TakePending() is { Length: > 0 } writes)
        {
            Array.ForEach(writes, write => write());
        }
    }

    private Action[] TakePending()
    {
        lock (_lock)
        {
            Action[] writes = [.. _pending.Values];
            _pending.Clear();
            if (writes.Length == 0)
            {
                _writing = null;
            }

            return writes;
        }
    }
}
