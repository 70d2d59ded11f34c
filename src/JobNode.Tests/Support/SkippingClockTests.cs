namespace JobNode.Tests.Support;

public sealed class SkippingClockTests
{
    private static readonly TimeSpan Day = TimeSpan.FromDays(1);

    private readonly SkippingClock _clock = new();

    [Fact]
    public void A_skip_moves_both_the_wall_clock_and_the_timestamps()
    {
        (DateTimeOffset time, long timestamp) = (_clock.GetUtcNow(), _clock.GetTimestamp());
        _clock.Skip(Day);
        Assert.Equal(1, (_clock.GetUtcNow() - time).TotalDays, precision: 1);
        Assert.Equal(1, _clock.GetElapsedTime(timestamp).TotalDays, precision: 1);
    }

    [Fact]
    public async Task A_skip_fires_the_timers_that_become_due_and_brings_the_others_closer()
    {
        Task first = Task.Delay(Day, _clock), second = Task.Delay((2 * Day) + TimeSpan.FromMilliseconds(20), _clock);
        _clock.Skip(Day);
        await first;
        await Task.Delay(TimeSpan.FromMilliseconds(1), _clock);
        Assert.False(second.IsCompleted);

        _clock.Skip(Day);
        await second;
    }

    [Fact]
    public async Task A_periodic_timer_goes_on_after_a_skip()
    {
        using var ticks = new PeriodicTimer(Day, _clock);
        for (int tick = 0; tick < 3; tick++)
        {
            _clock.Skip(Day);
            Assert.True(await ticks.WaitForNextTickAsync());
        }
    }
}
