namespace JobNode.Tests.Scheduler;

/// <summary>Runs <see cref="SchedulerSimulation"/>. <c>SEEDS=500</c> runs more seeds, and <c>SEED=7</c> runs one.</summary>
public sealed class SchedulerSimulationTests(ITestOutputHelper output)
{
    private const int DefaultSeeds = 24;

    public static TheoryData<int> Seeds => int.TryParse(Environment.GetEnvironmentVariable("SEED"), out int seed)
        ? [seed]
        : [.. Enumerable.Range(1, int.TryParse(Environment.GetEnvironmentVariable("SEEDS"), out int all) ? all : DefaultSeeds)];

    [Theory]
    [MemberData(nameof(Seeds))]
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
