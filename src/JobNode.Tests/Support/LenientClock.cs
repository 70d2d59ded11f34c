namespace JobNode.Tests.Support;

/// <summary>
/// For tests that are not about time. Short retry delays run ten times faster. Timeouts and long delays take twenty times as
/// long, so that a busy machine does not trigger them.
/// </summary>
/// <param name="keepsLongDelays">For a command that must renew a lease, which the node measures in real time.</param>
internal sealed class LenientClock(bool keepsLongDelays = false) : TimeProvider
{
    private static readonly TimeSpan MaxShortDelay = TimeSpan.FromSeconds(1);

    // A CancellationTokenSource passes itself as its timer's state.
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        base.CreateTimer(
            callback,
            state,
            dueTime == Timeout.InfiniteTimeSpan ? dueTime
                : state is CancellationTokenSource ? dueTime * 20
                : dueTime > MaxShortDelay ? dueTime * (keepsLongDelays ? 1 : 20)
                : dueTime / 10,
            period);
}
