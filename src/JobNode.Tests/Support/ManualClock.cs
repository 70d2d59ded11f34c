using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Support;

/// <summary>
/// A fake clock that can wait for a timer. Advancing before another thread has created its timer would miss it.
/// </summary>
internal sealed class ManualClock : FakeTimeProvider
{
    /// <summary>The first due time of every timer ever created, including disposed ones. Also serves as its own lock.</summary>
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

    /// <summary>Waits until a timer is due in exactly <paramref name="dueTime"/>, then advances the clock by that much.</summary>
    public async Task FireAsync(TimeSpan dueTime)
    {
        await WaitForTimerAsync(dueTime);
        Advance(dueTime);
    }

    public Task WaitForTimerAsync(TimeSpan dueTime)
    {
        return Wait.UntilAsync(IsSet, $"a timer is due in {dueTime}");

        bool IsSet()
        {
            lock (_dueTimes)
            {
                return _dueTimes.Contains(GetUtcNow() + dueTime);
            }
        }
    }
}
