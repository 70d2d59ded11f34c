namespace JobNode.Forwarding;

/// <summary>Limits the time of many waits. Those that begin together share a timer, because one for each would cost more than
/// sending a command.</summary>
/// <param name="timeout">How long a wait may take. It gets up to a hundredth more.</param>
/// <param name="time">The clock.</param>
/// <param name="stop">Ends all waits.</param>
internal sealed class SharedTimeout(TimeSpan timeout, TimeProvider time, CancellationToken stop)
{
    private readonly TimeSpan _resolution = timeout / 100;
    private volatile Deadline? _latest;

    /// <summary>Returns the token for a wait that begins now.</summary>
    /// <param name="now">A timestamp of the clock.</param>
    public CancellationToken TokenAt(long now)
    {
        if (_latest is { } latest && time.GetElapsedTime(latest.Since, now) <= _resolution)
        {
            return latest.Token;
        }

        var end = new CancellationTokenSource(timeout + _resolution, time);
        CancellationTokenRegistration stopping = stop.UnsafeRegister(_ => end.Cancel(), null);
        end.Token.UnsafeRegister(_ => stopping.Unregister(), null);
        _latest = new Deadline(now, end.Token);
        return end.Token;
    }

    private sealed record Deadline(long Since, CancellationToken Token);
}
