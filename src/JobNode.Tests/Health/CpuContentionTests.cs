using JobNode.Health;

namespace JobNode.Tests.Health;

public sealed class CpuContentionTests
{
    [Theory]
    [InlineData(0.01, 0.05, 10, true)]    // another program takes the cores
    [InlineData(0.01, 0.05, 9, false)]    // but only for a moment
    [InlineData(0.01, 3.5, 60, false)]    // its own uploads take them
    [InlineData(0.5, 2, 60, false)]       // hyperthreads
    [InlineData(1, 0, 60, false)]         // idle
    public void Only_other_programs_that_keep_taking_the_cores_count(double speed, double coresUsed, int seconds, bool isHigh)
    {
        var contention = new CpuContention(cores: 4);
        for (int second = 0; second < seconds; second++)
        {
            contention.Sample(speed, coresUsed);
        }

        Assert.Equal(isHigh, contention.IsHigh);
        contention.Sample(relativeHashRate: 1, coresUsed: 4);
        Assert.False(contention.IsHigh);
    }
}
