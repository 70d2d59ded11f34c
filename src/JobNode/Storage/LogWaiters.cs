namespace JobNode.Storage;

/// <summary>Tasks awaiting a log position. Not thread-safe.</summary>
internal sealed class LogWaiters
{
    private readonly List<(long Position, TaskCompletionSource Reached)> _waiters = [];

    public void Add(long position, TaskCompletionSource reached) => _waiters.Add((position, reached));

    /// <summary>Completes the waiters at or before a position, in the order they were added.</summary>
    public void Release(long position)
    {
        int kept = 0;
        for (int i = 0; i < _waiters.Count; i++)
        {
            if (_waiters[i].Position <= position)
            {
                _waiters[i].Reached.TrySetResult();
            }
            else
            {
                _waiters[kept++] = _waiters[i];
            }
        }

        _waiters.RemoveRange(kept, _waiters.Count - kept);
    }

    public void Fail(Exception error)
    {
        _waiters.ForEach(waiter => waiter.Reached.TrySetException(error));
        _waiters.Clear();
    }
}
