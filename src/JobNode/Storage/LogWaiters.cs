namespace JobNode.Storage;

/// <summary>Those who wait until the log has come to a place. Not synchronized.</summary>
internal sealed class LogWaiters
{
    private readonly List<(long Place, TaskCompletionSource Reached)> _all = [];

    public void Add(long place, TaskCompletionSource reached) => _all.Add((place, reached));

    /// <summary>Lets all go on who wait for this place or an earlier one, in their order.</summary>
    public void Release(long place)
    {
        int left = 0;
        for (int i = 0; i < _all.Count; i++)
        {
            if (_all[i].Place <= place)
            {
                _all[i].Reached.TrySetResult();
            }
            else
            {
                _all[left++] = _all[i];
            }
        }

        _all.RemoveRange(left, _all.Count - left);
    }

    public void Fail(Exception error)
    {
        _all.ForEach(waiter => waiter.Reached.TrySetException(error));
        _all.Clear();
    }
}
