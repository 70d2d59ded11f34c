namespace JobNode.Runtime;

/// <summary>
/// The system's clock, except that a jump counts only once it has lasted for some time, or brings it closer to the time of the
/// cluster. A wrong answer of a time server that is soon corrected must neither give jobs wrong times nor make the cluster forget
/// results. But many machines start with a wrong clock, and correct it a moment later.
/// </summary>
internal sealed class DebouncedClock(TimeProvider system) : TimeProvider
{
    private static readonly TimeSpan MinJump = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan DebounceTime = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly long _start = system.GetTimestamp();

    /// <summary>The time of <see cref="_start"/>, according to the clock.</summary>
    private DateTimeOffset _startTime = system.GetUtcNow();

    /// <summary>How long after <see cref="_start"/> the clock jumped; null if it has not, or is back.</summary>
    private TimeSpan? _jumpedAt;

    /// <summary>The time of <see cref="_start"/>, according to the cluster; null if unknown.</summary>
    private DateTimeOffset? _clusterStartTime;

    public override TimeZoneInfo LocalTimeZone => system.LocalTimeZone;

    public override long TimestampFrequency => system.TimestampFrequency;

    public override long GetTimestamp() => system.GetTimestamp();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        system.CreateTimer(callback, state, dueTime, period);

    /// <summary>Notes the time of the cluster.</summary>
    public void ObserveClusterTime(DateTimeOffset now)
    {
        lock (_lock)
        {
            _clusterStartTime = now - system.GetElapsedTime(_start);
        }
    }

    public override DateTimeOffset GetUtcNow()
    {
        lock (_lock)
        {
            TimeSpan elapsed = system.GetElapsedTime(_start);
            DateTimeOffset startTime = system.GetUtcNow() - elapsed;
            _jumpedAt = (startTime - _startTime).Duration() < MinJump ? null : _jumpedAt ?? elapsed;
            if (_jumpedAt is null
                || elapsed - _jumpedAt >= DebounceTime
                || (_clusterStartTime - startTime)?.Duration() < (_clusterStartTime - _startTime)?.Duration())
            {
                _startTime = startTime;
                _jumpedAt = null;
            }

            return _startTime + elapsed;
        }
    }
}
