using JobNode.Hashing;
using JobNode.Hashing.Kernels;

namespace JobNode.Tests.Hashing;

public sealed class LanePlanTests
{
    private static readonly LaneKernel s_one = new(HashFunction.Sha512, 1, 1, 0) { SecondsPerStep = 1.0 };
    private static readonly LaneKernel s_four = new(HashFunction.Sha512, 4, 4, 0) { SecondsPerStep = 1.5 };
    private static readonly LaneKernel s_sixteen = new(HashFunction.Sha512, 16, 8, 0) { SecondsPerStep = 5.0 };
    private static readonly LaneKernel s_slow = new(HashFunction.Sha512, 16, 8, 0) { SecondsPerStep = 100 };

    [Theory]
    [InlineData(1, 1.0)]     // the scalar kernel
    [InlineData(2, 1.5)]     // four lanes
    [InlineData(8, 3.0)]     // 4 + 4, versus 5.0
    [InlineData(9, 4.0)]     // 4 + 4 + 1
    [InlineData(13, 5.0)]    // sixteen lanes, versus 5.5
    [InlineData(16, 5.0)]
    public void Chains_go_to_the_kernels_that_take_the_shortest_time_together(int chains, double seconds)
    {
        LanePlan<LaneKernel> plan = new([s_one, s_four, s_sixteen]);
        Assert.Equal(seconds, plan.SecondsPerStep(chains));
        double sum = 0;
        for (; chains > 0; chains -= plan.FirstKernel(chains).Lanes)
        {
            sum += plan.FirstKernel(chains).SecondsPerStep;
        }

        Assert.Equal(seconds, sum);
    }

    [Fact]
    public void A_slow_wide_kernel_is_not_used()
    {
        LanePlan<LaneKernel> plan = new([s_four, s_slow]);
        Assert.All(Enumerable.Range(1, 16), chains => Assert.Same(s_four, plan.FirstKernel(chains)));
    }
}
