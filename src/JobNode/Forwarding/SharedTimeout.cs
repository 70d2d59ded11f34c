namespace JobNode.Forwarding;

/// <summary>A timeout for many concurrent operations. Those that start at nearly the same time share a timer, because a timer
/// each would cost more than sending a command.</summary>
/// <param name="timeout">Each operation is canceled after t, where timeout ≤ t ≤ 1.01 × timeout.</param>
/// <param name="time">The clock.</param>
/// <param name="stop">Cancels all operations.</param>
internal sealed class SharedTimeout(TimeSpan timeout, TimeProvider time, CancellationToken stop)
{
    private readonly TimeSpan _resolution = timeout / 100;
    private volatile Deadline? _latest;

    /// <summary>Returns the token for an operation that starts now.</summary>
    /// <param name="now">The current <see cref="TimeProvider.GetTimestamp"/>.</param>
    public CancellationToken TokenAt(long now)
    {
        if (_latest is { } latest && time.GetElapsedTime(latest.Since, now) <= _resolution)
        {
            return latest.Token;
        }

        var source = new CancellationTokenSource(timeout + _resolution, time);
        CancellationTokenRegistration stopping = stop.UnsafeRegister(_ => source.Cancel(), null);
        source.Token.UnsafeRegister(_ => stopping.Unregister(), null);
        _latest = new Deadline(now, source.Token);
        return source.Token;
    }

    private sealed record Deadline(long Since, CancellationToken Token);
}
