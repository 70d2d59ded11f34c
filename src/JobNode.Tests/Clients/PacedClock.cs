namespace JobNode.Tests.Clients;

/// <summary>Gives a client in this process its <see cref="Pace"/>.</summary>
internal sealed class PacedClock(Pace pace) : TimeProvider
{
    private const int Speed = 30;

    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(2);

    private int _hurriedTimeouts;

    public override long TimestampFrequency => base.TimestampFrequency / (pace == Pace.Hurried ? Speed : 1);

    // A CancellationTokenSource passes itself as its timer's state.
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        base.CreateTimer(callback, state, state is CancellationTokenSource ? ScaleTimeout(dueTime) : ScaleDelay(dueTime), period);

    /// <summary>A busy machine must trigger no timeout, so only that of the first bulk request is hurried.</summary>
    private TimeSpan ScaleTimeout(TimeSpan timeout)
    {
        if (timeout <= ProbeTimeout)
        {
            return timeout;
        }

        bool isHurried = pace == Pace.Hurried && timeout >= TimeSpan.FromMinutes(1)
            && Interlocked.Increment(ref _hurriedTimeouts) == 1;
        return isHurried ? timeout / Speed : timeout * 20;
    }

    private TimeSpan ScaleDelay(TimeSpan delay) => (pace, delay.TotalSeconds) switch
    {
        (not Pace.Real, > 0 and <= 1) => delay / 10,
        (Pace.Hurried, >= 10) => delay / Speed,
        _ => delay,
    };
}
