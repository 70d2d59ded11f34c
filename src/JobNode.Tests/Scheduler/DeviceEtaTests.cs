using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Scheduler.Runners;

namespace JobNode.Tests.Scheduler;

/// <summary>Estimates for 16 fast lanes and a device of 70,000 slow ones, before any job has started.</summary>
public sealed class DeviceEtaTests
{
    private const double SlowRate = PacedCluster.LaneRate / 50;

    private static readonly Member Threads =
        new() { Threads = 2, Lanes = 16, FullRate = 16 * PacedCluster.LaneRate, ChainRate = PacedCluster.LaneRate };

    private static readonly Member Device =
        new Device { Lanes = 70_000, FullRate = 70_000 * SlowRate }.DescribeRunner(new Member());

    [Fact]
    public void A_backlog_of_two_rounds_takes_two_rounds()
    {
        double round = 100 * PacedCluster.LaneRate / SlowRate;
        Assert.InRange(Estimate(100_000, 100, RecheckRule.Never, Threads, Device).OfQueue(default).End, 1.5 * round, 2.5 * round);
    }

    [Fact]
    public void Rechecked_jobs_take_as_long_as_without_the_device()
    {
        var all = new RecheckRule(100);
        JobEta without = Estimate(500, 100, all, Threads).OfQueue(default);
        Assert.Equal(without, Estimate(500, 100, all, Threads, Device).OfQueue(default));
    }

    /// <summary>In the hour, a slow lane finishes a job that needs 72 s in a fast one.</summary>
    [Theory]
    [InlineData(70, false, 0)]
    [InlineData(70, true, 1)]
    [InlineData(80, false, 1)]
    public void The_autoscaler_counts_a_device_only_for_jobs_that_it_finishes_in_time(double seconds, bool isRechecked, int share)
    {
        RecheckRule recheck = isRechecked ? new RecheckRule(100) : RecheckRule.Never;
        double without = Estimate(5000, seconds, recheck, Threads).WorkWithin(TimeSpan.FromHours(1));
        Assert.True(without > 0);
        Assert.Equal(share * without, Estimate(5000, seconds, recheck, Threads, Device).WorkWithin(TimeSpan.FromHours(1)));
    }

    private static EtaSnapshot Estimate(int jobs, double seconds, RecheckRule recheck, params Member[] runners)
    {
        var cluster = new PacedCluster();
        cluster.Enqueue(jobs, seconds, hash: HashFunction.Baseline.Kind);
        var state = new DispatcherSnapshot(runners, new Dictionary<JobId, StartedJob>());
        var backlog = new Backlog(state.LongJobs) { Recheck = recheck, WideLanes = runners.Sum(runner => runner.Lanes) };
        while (backlog.Read(cluster.Tables))
        {
        }

        return EtaSnapshot.Create(state, backlog, default, last: null);
    }
}
