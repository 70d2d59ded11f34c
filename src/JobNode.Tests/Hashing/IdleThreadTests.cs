using JobNode.Hashing;

namespace JobNode.Tests.Hashing;

public sealed class IdleThreadTests
{
    [Fact]
    public void Only_work_that_hardly_takes_any_time_is_done_by_the_caller()
    {
        Assert.True(IsDoneInPlace(expectedMs: 0.1, pauseMs: 1_000));
        Assert.False(IsDoneInPlace(expectedMs: 1, pauseMs: 1_000));
    }

    /// <summary>Otherwise, thousands of short jobs would keep a core busy at normal priority.</summary>
    [Fact]
    public void The_caller_works_at_most_half_of_the_time()
    {
        Assert.True(IsDoneInPlace(expectedMs: 0.2, pauseMs: 0.2));
        Assert.False(IsDoneInPlace(expectedMs: 0.2, pauseMs: 0.19));
    }

    private static bool IsDoneInPlace(double expectedMs, double pauseMs) =>
        IdleThread.ShouldRunInline(TimeSpan.FromMilliseconds(expectedMs), TimeSpan.FromMilliseconds(pauseMs));
}
