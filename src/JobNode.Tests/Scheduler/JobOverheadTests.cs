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
    public void The_overhead_of_a_stall_fades_although_few_jobs_finish()
    {
        const double Hashing = 0.05;
        var overhead = new JobOverhead();
        overhead.Update(TimeSpan.Zero, 0, 1 / Hashing);
        overhead.Update(TimeSpan.FromSeconds(100), 200, 1 / Hashing);
        Assert.True(overhead.Seconds > Hashing);
        for (uint second = 1; second < 10; second++)
        {
            overhead.Update(TimeSpan.FromSeconds(100 + second), 200 + (20 * second), 1 / (Hashing + overhead.Seconds));
        }

        Assert.InRange(overhead.Seconds, 0, 0.05 * Hashing);
    }

    [Fact]
    public void The_idle_time_between_two_bursts_is_no_overhead()
    {
        var overhead = new JobOverhead();
        overhead.Update(TimeSpan.Zero, 0, 1_000);
        overhead.Interrupt();
        overhead.Update(TimeSpan.FromHours(1), 1_000, 1_000);
        Assert.Equal(0, overhead.Seconds);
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
