namespace JobNode.Storage;

/// <summary>Those who wait until the log has come to a place. Not synchronized.</summary>
internal sealed class LogWaiters
{
    private readonly List<(long Position, TaskCompletionSource Reached)> _waiters = [];

    public void Add(long position, TaskCompletionSource reached) => _waiters.Add((position, reached));

    /// <summary>Lets all go on who wait for this place or an earlier one, in their order.</summary>
    public void Release(long position)
    {
        int left = 0;
        for (int i = 0; i < _waiters.Count; i++)
        {
            if (_waiters[i].Position <= position)
            {
                _waiters[i].Reached.TrySetResult();
            }
            else
            {
                _waiters[left++] = _waiters[i];
            }
        }

        _waiters.RemoveRange(left, _waiters.Count - left);
    }

    public void Fail(Exception error)
    {
        _waiters.ForEach(waiter => waiter.Reached.TrySetException(error));
        _waiters.Clear();
    }
}
