using JobNode.Hashing;

namespace JobNode.Tests.Hashing;

public sealed class IdleThreadTests
{
    [Fact]
    public void Only_very_short_work_runs_inline()
    {
        Assert.True(RunsInline(expectedMs: 0.1, idleMs: 1_000));
        Assert.False(RunsInline(expectedMs: 1, idleMs: 1_000));
    }

    /// <summary>Otherwise, thousands of short jobs would keep a core busy at normal priority.</summary>
    [Fact]
    public void Inline_work_takes_at_most_half_of_the_time()
    {
        Assert.True(RunsInline(expectedMs: 0.2, idleMs: 0.2));
        Assert.False(RunsInline(expectedMs: 0.2, idleMs: 0.19));
    }

    [Fact]
    public void Work_that_is_shorter_than_its_handover_always_runs_inline() =>
        Assert.True(RunsInline(expectedMs: 0.005, idleMs: 0));

    private static bool RunsInline(double expectedMs, double idleMs) =>
        IdleThread.ShouldRunInline(TimeSpan.FromMilliseconds(expectedMs), TimeSpan.FromMilliseconds(idleMs));
}
