using JobNode.Scheduler.Eta;

namespace JobNode.Tests.Scheduler;

public sealed class JobOverheadTests
{
    [Fact]
    public void The_estimate_for_tiny_jobs_converges_on_their_actual_duration()
    {
        const double Hashing = 0.000_01, Actual = 0.000_1;
        var overhead = new JobOverhead();
        for (int second = 0; second < 10; second++)
        {
            overhead.Update(TimeSpan.FromSeconds(second), (ulong)(second / Actual), 1 / (Hashing + overhead.Seconds));
        }

        Assert.InRange(Hashing + overhead.Seconds, 0.95 * Actual, 1.05 * Actual);
    }

    [Fact]
    public void An_interval_without_short_jobs_leaves_the_overhead_unchanged()
    {
        var overhead = new JobOverhead();
        overhead.Update(TimeSpan.Zero, 0, 1_000);
        overhead.Update(TimeSpan.FromSeconds(10), 500, 0);
        overhead.Update(TimeSpan.FromSeconds(20), 1_000, 1_000);
        Assert.Equal(0, overhead.Seconds);
    }
}
