using JobNode.Protocol;
using JobNode.Tests.Support;

namespace JobNode.Tests.Scheduler;

public sealed class SchedulerSimulationTests(ITestOutputHelper output)
{
    [Theory]
    [Seeds(24, quick: 3)]
    public void The_scheduler_keeps_its_promises(int seed)
    {
        var simulation = new SchedulerSimulation(seed);
        try
        {
            simulation.Run();
        }
        finally
        {
            output.WriteLine(simulation.Story);
        }
    }

    [Theory]
    [InlineData(2, 1e6, 0.25)]
    [InlineData(4, 1e6, 0.25)]
    [InlineData(2, 0.4, 0.25)]
    public void Jobs_that_are_about_as_short_as_the_wait_for_the_leader_get_half_of_a_few_lanes(
        int lanes, double firstSeconds, double secondSeconds)
    {
        var cluster = new PacedCluster { Speedup = SchedulerSimulation.TwoLaneSpeedup };
        cluster.Join(workers: 41, lanes);
        cluster.Enqueue(3_000, firstSeconds * cluster.Speedup, hash: HashKind.Sha256);
        cluster.Run(1);
        PacedJob[] second = cluster.Enqueue(4_000, secondSeconds * cluster.Speedup, "second", hash: HashKind.Sha256);
        cluster.Run(3);

        double before = second.Sum(job => job.Seconds);
        Assert.InRange(cluster.Run(5), 0.98, 1.001);
        Assert.InRange((second.Sum(job => job.Seconds) - before) / 5 / cluster.Lanes, 0.47, 0.53);
    }
}
