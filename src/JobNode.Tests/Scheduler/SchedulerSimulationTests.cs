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
}
