namespace JobNode.Tests.Support;

/// <summary>Stands still until <see cref="Start"/>, and then advances with another clock. Its timers count from then.</summary>
internal sealed class StoppedClock(TimeProvider running) : TimeProvider
{
    /// <summary>Guards the two fields below.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<ITimer, (TimeSpan DueTime, TimeSpan Period)> _waiting = [];
    private long? _startedAt;

    public bool IsStopped
    {
        get
        {
            using Lock.Scope scope = _lock.EnterScope();
            return _startedAt is null;
        }
    }

    public override long TimestampFrequency => running.TimestampFrequency;

    public override long GetTimestamp()
    {
        using Lock.Scope scope = _lock.EnterScope();
        return _startedAt is { } start ? running.GetTimestamp() - start : 0;
    }

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        ITimer idle = running.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        var timer = new DeferredTimer(this, idle);
        timer.Change(dueTime, period);
        return timer;
    }

    public void Start()
    {
        using Lock.Scope scope = _lock.EnterScope();
        _startedAt ??= running.GetTimestamp();
        foreach ((ITimer timer, (TimeSpan dueTime, TimeSpan period)) in _waiting)
        {
            timer.Change(dueTime, period);
        }

        _waiting.Clear();
    }

    private sealed class DeferredTimer(StoppedClock clock, ITimer inner) : ITimer
    {
        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            using Lock.Scope scope = clock._lock.EnterScope();
            if (clock._startedAt is not null)
            {
                return inner.Change(dueTime, period);
            }

            clock._waiting[inner] = (dueTime, period);
            return true;
        }

        public void Dispose()
        {
            using Lock.Scope scope = clock._lock.EnterScope();
            clock._waiting.Remove(inner);
            inner.Dispose();
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return inner.DisposeAsync();
        }
    }
}
