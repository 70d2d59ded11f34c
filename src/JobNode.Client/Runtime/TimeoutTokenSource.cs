namespace JobNode.Client.Runtime;

/// <summary>
/// A linked token source with a timeout. Unlike a source from
/// <see cref="CancellationTokenSource.CreateLinkedTokenSource(CancellationToken)"/>, it runs its timer on a
/// <see cref="TimeProvider"/>.
/// </summary>
internal sealed class TimeoutTokenSource : CancellationTokenSource
{
    private readonly CancellationTokenRegistration _first;
    private readonly CancellationTokenRegistration _second;

    public TimeoutTokenSource(TimeSpan timeout, TimeProvider time, CancellationToken first, CancellationToken second = default)
        : base(timeout, time)
    {
        _first = first.UnsafeRegister(static self => ((TimeoutTokenSource)self!).Cancel(), this);
        _second = second.UnsafeRegister(static self => ((TimeoutTokenSource)self!).Cancel(), this);
    }

    /// <summary>Restarts the timer with a new timeout. Has no effect once the token is canceled.</summary>
    public void Restart(TimeSpan timeout) => CancelAfter(timeout);

    protected override void Dispose(bool disposing)
    {
        _first.Dispose();
        _second.Dispose();
        base.Dispose(disposing);
    }
}
