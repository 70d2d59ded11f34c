using JobNode.Health;

namespace JobNode.Tests.Health;

public sealed class CpuContentionTests
{
    [Theory]
    [InlineData(0.01, 0.05, 10, true)]    // another process hogs the CPU
    [InlineData(0.01, 0.05, 9, false)]    // but only briefly
    [InlineData(0.01, 3.5, 60, false)]    // the node's own uploads use the CPU
    [InlineData(0.5, 2, 60, false)]       // hyperthreads
    [InlineData(1, 0, 60, false)]         // idle
    public void Only_sustained_load_from_other_processes_counts(double hashRate, double coresUsed, int seconds, bool isHigh)
    {
        var contention = new CpuContention(cores: 4);
        for (int second = 0; second < seconds; second++)
        {
            contention.Sample(hashRate, coresUsed);
        }

        Assert.Equal(isHigh, contention.IsHigh);
        contention.Sample(relativeHashRate: 1, coresUsed: 4);
        Assert.False(contention.IsHigh);
    }
}
