using JobNode.Runtime;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Runtime;

public sealed class DebouncedClockTests
{
    private static readonly DateTimeOffset Start = new(2025, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private readonly JumpingClock _system = new(new FakeTimeProvider(Start));
    private readonly DebouncedClock _clock;

    public DebouncedClockTests() => _clock = new DebouncedClock(_system);

    [Fact]
    public void A_jump_that_is_soon_corrected_is_ignored()
    {
        _system.Jump = TimeSpan.FromDays(365);
        Assert.Equal(Start, _clock.GetUtcNow());
        _system.Advance(TimeSpan.FromSeconds(3));
        Assert.Equal(Start.AddSeconds(3), _clock.GetUtcNow());

        _system.Jump = TimeSpan.Zero;
        _system.Advance(TimeSpan.FromMinutes(5));
        Assert.Equal(Start.AddSeconds(303), _clock.GetUtcNow());
    }

    [Theory]
    [InlineData(365)]
    [InlineData(-365)]
    public void A_jump_that_persists_takes_effect(int days)
    {
        _system.Jump = TimeSpan.FromDays(days);
        _clock.GetUtcNow();
        _system.Advance(TimeSpan.FromSeconds(10));
        Assert.Equal(Start.AddDays(days).AddSeconds(10), _clock.GetUtcNow());
    }

    [Fact]
    public void A_jump_toward_cluster_time_takes_effect_immediately()
    {
        _clock.ObserveClusterTime(Start.AddHours(-2));
        _system.Jump = TimeSpan.FromHours(-2);
        Assert.Equal(Start.AddHours(-2), _clock.GetUtcNow());

        _system.Jump = TimeSpan.FromHours(3);
        Assert.Equal(Start.AddHours(-2), _clock.GetUtcNow());
    }

    [Fact]
    public void Small_corrections_take_effect_immediately()
    {
        _system.Jump = TimeSpan.FromSeconds(-30);
        Assert.Equal(Start.AddSeconds(-30), _clock.GetUtcNow());
    }
}
