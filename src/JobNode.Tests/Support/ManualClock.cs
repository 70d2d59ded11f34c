using JobNode.Tests.Cluster;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Support;

/// <summary>A fake clock that can wait for a timer. Advancing before another thread has set its timer would miss it.</summary>
internal sealed class ManualClock : FakeTimeProvider
{
    /// <summary>When each timer was set to fire first, whether or not it still exists. Guards itself.</summary>
    private readonly HashSet<DateTimeOffset> _dueTimes = [];

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        DateTimeOffset now = GetUtcNow();
        ITimer timer = base.CreateTimer(callback, state, dueTime, period);
        lock (_dueTimes)
        {
            _dueTimes.Add(now + dueTime);
        }

        return timer;
    }

    /// <summary>Waits until a timer has been set to fire after exactly this time, and advances the clock by it.</summary>
    public async Task FireAsync(TimeSpan dueTime)
    {
        await ClusterUnderTest.UntilAsync(IsSet, $"a timer is due in {dueTime}");
        Advance(dueTime);

        bool IsSet()
        {
            lock (_dueTimes)
            {
                return _dueTimes.Contains(GetUtcNow() + dueTime);
            }
        }
    }
}
