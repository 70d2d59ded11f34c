namespace JobNode.Hashing;

/// <summary>Runs the kernel calls that are too short to justify two context switches to an <see cref="IdleThread"/>.</summary>
internal sealed class InlineBudget(TimeProvider time)
{
    /// <summary>Work this short has no noticeable effect on the latency of other threads.</summary>
    private static readonly TimeSpan MaxInlineDuration = TimeSpan.FromMilliseconds(0.4);

    /// <summary>Handing work over takes about this long, at normal priority.</summary>
    private static readonly TimeSpan HandoverDuration = TimeSpan.FromMicroseconds(15);

    private long _endedAt;

    /// <summary>
    /// Runs a short call on this thread. That is at normal priority, so thousands in a row would starve other threads. A call
    /// therefore runs here only if expected ≤ max(HandoverDuration, min(MaxInlineDuration, time since the last one)), which
    /// leaves every second call of such a row to the idle thread.
    /// </summary>
    public bool TryRun(KernelCall call, TimeSpan expected)
    {
        bool fits = expected <= HandoverDuration || (expected <= MaxInlineDuration && expected <= time.GetElapsedTime(_endedAt));
        if (!fits)
        {
            return false;
        }

        call.Run();
        _endedAt = time.GetTimestamp();
        return true;
    }
}
