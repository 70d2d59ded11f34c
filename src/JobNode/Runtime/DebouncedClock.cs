namespace JobNode.Runtime;

/// <summary>
/// The system clock, with jumps debounced: a jump takes effect only once it has persisted, or if it moves the clock closer to
/// cluster time. A bad NTP response that is soon corrected must neither misdate jobs nor expire results. The second rule is for
/// the many machines that boot with a wrong clock and correct it moments later.
/// </summary>
internal sealed class DebouncedClock(TimeProvider system) : TimeProvider
{
    private static readonly TimeSpan MinJump = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan DebounceTime = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly long _start = system.GetTimestamp();

    /// <summary>The wall-clock time at <see cref="_start"/>, as of the last accepted reading.</summary>
    private DateTimeOffset _startTime = system.GetUtcNow();

    /// <summary>When the pending jump was first seen, relative to <see cref="_start"/>; null if there is none.</summary>
    private TimeSpan? _jumpedAt;

    /// <summary>The cluster time at <see cref="_start"/>; null if unknown.</summary>
    private DateTimeOffset? _clusterStartTime;

    public override TimeZoneInfo LocalTimeZone => system.LocalTimeZone;

    public override long TimestampFrequency => system.TimestampFrequency;

    public override long GetTimestamp() => system.GetTimestamp();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        system.CreateTimer(callback, state, dueTime, period);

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
            if ((startTime - _startTime).Duration() < MinJump)
            {
                _jumpedAt = null;
            }
            else
            {
                _jumpedAt ??= elapsed;
            }

            if (_jumpedAt is null || elapsed - _jumpedAt >= DebounceTime || IsNearerToClusterTime(startTime))
            {
                _startTime = startTime;
                _jumpedAt = null;
            }

            return _startTime + elapsed;
        }
    }

    /// <summary>Whether <paramref name="startTime"/> agrees better with the cluster's clock than the one in use does.</summary>
    private bool IsNearerToClusterTime(DateTimeOffset startTime) =>
        (_clusterStartTime - startTime)?.Duration() < (_clusterStartTime - _startTime)?.Duration();
}
