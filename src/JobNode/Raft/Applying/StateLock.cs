using System.Diagnostics.Metrics;
using JobNode.Runtime;

namespace JobNode.Raft.Applying;

/// <summary>The lock of the replicated state. Every enqueue needs it, so it measures how long it is held.</summary>
internal sealed class StateLock(TimeProvider time)
{
    private const int MaxYieldMs = 2;

    private static readonly Histogram<double> HoldSeconds = ProcessMetrics.CreateLatencyHistogram(
        "jobnode.state_lock_hold_duration", "Time that a read or a log entry held the lock of the state in seconds");

    private readonly Lock _lock = new();
    private int _waiters;

    public Scope Enter()
    {
        if (!_lock.TryEnter())
        {
            Interlocked.Increment(ref _waiters);
            _lock.Enter();
            Interlocked.Decrement(ref _waiters);
        }

        return new Scope(this, time.GetTimestamp());
    }

    /// <summary>Lets the waiters go first. The lock is not fair, so a scan could otherwise starve them.</summary>
    public void Yield() => SpinWait.SpinUntil(() => Volatile.Read(ref _waiters) == 0, MaxYieldMs);

    private void Exit(long enteredAt)
    {
        TimeSpan held = time.GetElapsedTime(enteredAt);
        _lock.Exit();
        HoldSeconds.Record(held.TotalSeconds);
    }

    internal readonly ref struct Scope(StateLock owner, long enteredAt)
    {
        public void Dispose() => owner.Exit(enteredAt);
    }
}
