namespace JobNode.Tests.Support;

/// <summary>
/// For tests that are not about time. Short pauses between attempts take a tenth of their time. Timeouts and long pauses take
/// twenty times as long, so that a busy machine does not reach them.
/// </summary>
internal sealed class PatientClock : TimeProvider
{
    private static readonly TimeSpan ShortPauseMax = TimeSpan.FromSeconds(1);

    // A token source passes itself as the state of its timer.
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        base.CreateTimer(
            callback,
            state,
            dueTime == Timeout.InfiniteTimeSpan ? dueTime
                : state is CancellationTokenSource || dueTime > ShortPauseMax ? dueTime * 20
                : dueTime / 10,
            period);
}
