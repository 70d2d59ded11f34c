using JobNode.Hashing;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;

namespace JobNode.Tests.Scheduler;

public sealed class LaneDemandTests
{
    /// <summary>The second round of 160 jobs is in time only if it runs beside idle lanes.</summary>
    [Theory]
    [InlineData(0, 104, 110)]
    [InlineData(160, 305, 320)]
    public void Lanes_that_endless_jobs_keep_busy_speed_no_other_job_up(int endless, double min, double max)
    {
        var cluster = new ClusterThroughput(
            [new Member { Threads = 4, Lanes = 64, FullRate = 64, ChainRate = 2.5 }], HashFunction.Baseline);
        Assert.InRange(new LaneDemand([(160, 0.65), (endless, 1e6)], cluster).ToAdd(), min, max);
    }
}
