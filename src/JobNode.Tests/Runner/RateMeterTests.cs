using JobNode.Runner;

namespace JobNode.Tests.Runner;

public sealed class RateMeterTests
{
    /// <summary>The speed of a thread with all of its 16 lanes busy, and with a single chain.</summary>
    private const double Full = 50_000_000;
    private const double Chain = 1_800_000;

    [Fact]
    public void An_idle_node_has_its_kernels_capacity_and_no_throughput()
    {
        var meter = new RateMeter(Full, Chain, threads: 1);
        meter.Sample(TimeSpan.Zero, default);
        meter.Sample(TimeSpan.FromSeconds(1), default);
        Assert.Equal((Full, Chain, 0), (meter.FullRate, meter.ChainRate, meter.Throughput));
    }

    [Fact]
    public void A_single_call_hardly_changes_the_capacity_even_if_the_OS_preempts_it()
    {
        var meter = new RateMeter(Full, Chain, threads: 1);
        meter.Sample(TimeSpan.Zero, default);
        meter.Sample(TimeSpan.FromSeconds(1), (4_000, TimeSpan.FromMilliseconds(60), 0.001));
        Assert.InRange(meter.FullRate, 0.94 * Full, Full);
        Assert.Equal(4_000, meter.Throughput);
    }

    [Fact]
    public void On_a_machine_that_is_busy_from_the_start_the_capacity_converges_within_seconds()
    {
        RateMeter meter = AfterSeconds(2, iterationsPerSecond: 500_000, threads: 1, speed: 0.01);
        Assert.InRange(meter.FullRate, 0.01 * Full, 0.011 * Full);
    }

    [Fact]
    public void The_capacity_is_stable_while_other_processes_come_and_go()
    {
        var meter = new RateMeter(Full, Chain, threads: 1);
        double expected = 0;
        for (int second = 0; second < 200; second++)
        {
            meter.Sample(TimeSpan.FromSeconds(second), (0, TimeSpan.FromSeconds(second), expected));
            expected += second % 10 < 5 ? 1 : 0.2;
            if (second > 20)
            {
                Assert.InRange(meter.FullRate, 0.5 * Full, 0.7 * Full);
            }
        }
    }

    [Fact]
    public void One_busy_lane_shows_in_the_throughput_and_not_in_the_capacity()
    {
        RateMeter meter = AfterSeconds(10, iterationsPerSecond: Chain, threads: 2, speed: 1);
        Assert.Equal(Chain, meter.Throughput, 1.0);
        Assert.Equal(Full, meter.FullRate, 1.0);
    }

    [Fact]
    public void The_capacity_tracks_the_actual_speed_and_outlasts_a_short_idle_time_but_not_a_long_one()
    {
        RateMeter meter = AfterSeconds(100, iterationsPerSecond: 10_000_000, threads: 1, speed: 0.2);
        Assert.Equal(10_000_000, meter.Throughput, 1.0);
        for (int second = 100; second < 110; second++)
        {
            meter.Sample(TimeSpan.FromSeconds(second), Work(100, 10_000_000, 0.2));
        }

        Assert.Equal(0, meter.Throughput);
        Assert.InRange(meter.FullRate, 0.198 * Full, 0.202 * Full);
        Assert.InRange(meter.ChainRate, 0.198 * Chain, 0.202 * Chain);

        meter.Sample(TimeSpan.FromSeconds(300), Work(100, 10_000_000, 0.2));
        Assert.InRange(meter.FullRate, 0.95 * Full, Full);
    }

    [Theory]
    [InlineData(6, 0, 0)]
    [InlineData(100, 0, 0.004)]
    [InlineData(100, 0.5, 0)]
    public void The_capacity_recovers_under_jobs_that_are_too_short_to_sample(int busySeconds, double speed, double sampled)
    {
        RateMeter meter = AfterSeconds(busySeconds, iterationsPerSecond: 0, threads: 1, speed);
        Assert.Equal(speed, meter.RelativeRate, tolerance: 0.01);
        for (uint second = 1; second <= 15; second++)
        {
            meter.Sample(
                TimeSpan.FromSeconds(busySeconds + second),
                (1_000 * second, TimeSpan.FromSeconds(busySeconds + (second * sampled)),
                    (busySeconds * speed) + (second * sampled)));
        }

        Assert.InRange(meter.RelativeRate, 0.95, 1);
    }

    [Fact]
    public void One_busy_thread_of_many_keeps_the_capacity_current()
    {
        RateMeter meter = AfterSeconds(600, iterationsPerSecond: 0, threads: 64, speed: 0.5);
        Assert.Equal(0.5, meter.RelativeRate, tolerance: 0.01);
        meter.Sample(TimeSpan.FromSeconds(690), (0, TimeSpan.FromSeconds(690), 300 + 90));
        Assert.InRange(meter.RelativeRate, 0.95, 1);
    }

    private static RateMeter AfterSeconds(int seconds, double iterationsPerSecond, int threads, double speed)
    {
        var meter = new RateMeter(Full, Chain, threads);
        for (double second = 0; second <= seconds; second += 0.5)
        {
            meter.Sample(TimeSpan.FromSeconds(second), Work(second, iterationsPerSecond, speed));
        }

        return meter;
    }

    /// <summary>Simulates a thread that hashes continuously at this fraction of its startup speed.</summary>
    private static (ulong Iterations, TimeSpan Time, double ExpectedSeconds) Work(
        double seconds, double iterationsPerSecond, double speed) =>
        ((ulong)(seconds * iterationsPerSecond), TimeSpan.FromSeconds(seconds), seconds * speed);
}
