using JobNode.Scheduler.Eta;

namespace JobNode.Tests.Scheduler;

public sealed class JobOverheadTests
{
    [Fact]
    public void Tiny_jobs_are_soon_expected_to_take_as_long_as_they_really_do()
    {
        const double OfHashes = 0.000_01, Real = 0.000_1;
        var overhead = new JobOverhead();
        for (int second = 0; second < 10; second++)
        {
            overhead.Update(TimeSpan.FromSeconds(second), (ulong)(second / Real), 1 / (OfHashes + overhead.Seconds));
        }

        Assert.InRange(OfHashes + overhead.Seconds, 0.95 * Real, 1.05 * Real);
    }

    [Fact]
    public void A_time_without_short_jobs_teaches_nothing()
    {
        var overhead = new JobOverhead();
        overhead.Update(TimeSpan.Zero, 0, 1_000);
        overhead.Update(TimeSpan.FromSeconds(10), 500, 0);
        overhead.Update(TimeSpan.FromSeconds(20), 1_000, 1_000);
        Assert.Equal(0, overhead.Seconds);
    }
}
