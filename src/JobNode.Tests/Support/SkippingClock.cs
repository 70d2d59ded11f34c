namespace JobNode.Tests.Support;

/// <summary>
/// Runs in real time, and can also skip ahead. Unlike a <see cref="ManualClock"/>, it can drive a whole node, whose heartbeats
/// and retries must go on while the test waits. DotNext and Kestrel stay on the system clock.
/// </summary>
internal sealed class SkippingClock : TimeProvider
{
    /// <summary>The timestamp at which each armed timer is due. Also the lock of all timers; no callback holds it.</summary>
    private readonly Dictionary<SkippingTimer, long> _dueAt = [];
    private long _skipped;

    public override long GetTimestamp() => base.GetTimestamp() + Volatile.Read(ref _skipped);

    public override DateTimeOffset GetUtcNow() => base.GetUtcNow() + GetElapsedTime(0, Volatile.Read(ref _skipped));

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new SkippingTimer(this, callback, state);
        timer.Change(dueTime, period);
        return timer;
    }

    /// <summary>
    /// Skips ahead, as if the process had been suspended: each timer that becomes due fires once, on the thread pool. That
    /// includes the timeouts of requests in flight.
    /// </summary>
    public void Skip(TimeSpan time)
    {
        lock (_dueAt)
        {
            Interlocked.Add(ref _skipped, ToTimestamp(time));
            foreach ((SkippingTimer timer, long dueAt) in _dueAt)
            {
                timer.WakeAt(dueAt);
            }
        }
    }

    private long ToTimestamp(TimeSpan time) => (long)Math.Ceiling(time.TotalSeconds * TimestampFrequency);

    private sealed class SkippingTimer : ITimer
    {
        private readonly SkippingClock _clock;
        private readonly TimerCallback _callback;
        private readonly ITimer _real;
        private TimeSpan _period;

        public SkippingTimer(SkippingClock clock, TimerCallback callback, object? state)
        {
            (_clock, _callback) = (clock, callback);
            _real = System.CreateTimer(OnWake, state, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (_clock._dueAt)
            {
                _period = period;
                return Arm(dueTime);
            }
        }

        public void WakeAt(long dueAt)
        {
            double leftMs = _clock.GetElapsedTime(_clock.GetTimestamp(), dueAt).TotalMilliseconds;
            _real.Change(TimeSpan.FromMilliseconds(Math.Ceiling(Math.Max(0, leftMs))), Timeout.InfiniteTimeSpan);
        }

        public void Dispose()
        {
            lock (_clock._dueAt)
            {
                _clock._dueAt.Remove(this);
                _real.Dispose();
            }
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return _real.DisposeAsync();
        }

        /// <returns>False if the timer is disposed.</returns>
        private bool Arm(TimeSpan dueTime)
        {
            long dueAt = _clock.GetTimestamp() + _clock.ToTimestamp(dueTime);
            _clock._dueAt.Remove(this);
            return _real.Change(dueTime, Timeout.InfiniteTimeSpan)
                && (dueTime == Timeout.InfiniteTimeSpan || _clock._dueAt.TryAdd(this, dueAt));
        }

        /// <summary>The system's timer may fire early, twice after a skip, or after this one has been changed.</summary>
        private void OnWake(object? state)
        {
            lock (_clock._dueAt)
            {
                if (!_clock._dueAt.TryGetValue(this, out long dueAt))
                {
                    return;
                }

                if (dueAt > _clock.GetTimestamp())
                {
                    WakeAt(dueAt);
                    return;
                }

                Arm(_period > TimeSpan.Zero ? _period : Timeout.InfiniteTimeSpan);
            }

            _callback(state);
        }
    }
}
