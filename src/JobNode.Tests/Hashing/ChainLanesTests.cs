using JobNode.Hashing;
using JobNode.Hashing.Kernels;

namespace JobNode.Tests.Hashing;

public sealed class ChainLanesTests
{
    /// <summary>The arguments are the times of a step. The first row is Skylake's, and the last one resembles Zen 5.</summary>
    [Theory]
    [InlineData(300, 220, 306, 600, 220, 4)]
    [InlineData(300, 220, 306, 340, 220, 8)]
    [InlineData(250, 220, 306, 600, 220, 1)]
    [InlineData(120, 190, 200, 210, 120, 1)]
    public void A_paired_kernel_runs_a_lone_chain_where_it_is_faster_and_never_shrinks_the_narrow_thread(
        double scalar, double paired, double four, double eight, double alone, int narrowLanes)
    {
        LaneKernel[] ordinary = [Measured(1, scalar), Measured(4, four), Measured(8, eight)];
        ChainLanes lanes = Create([.. ordinary, Measured(1, paired, isPaired: true)]);

        Assert.Equal(alone, lanes.ExpectedSeconds(active: 1, steps: 1));
        Assert.Equal((narrowLanes, narrowLanes), (Create(ordinary).NarrowLanes, lanes.NarrowLanes));
        Assert.Equal(8 / eight, lanes.FullIterationsPerSecond);
    }

    [Theory]
    [InlineData(100)]
    [InlineData(900)]
    public void A_later_calibration_of_its_kernels_does_not_change_a_plan(double seconds)
    {
        LaneKernel[] kernels = [Measured(1, 300), Measured(4, 306), Measured(8, 600)];
        var plan = new LanePlan<LaneKernel>(kernels);
        Array.ForEach(kernels, kernel => kernel.SecondsPerStep = seconds);

        Assert.Equal(4, new ChainLanes(plan, fault: null).NarrowLanes);
    }

    [Fact]
    public void A_paired_kernel_may_be_the_only_one() => Assert.Equal(1, Create(Measured(1, 220, isPaired: true)).NarrowLanes);

    [Theory]
    [InlineData(new ulong[0], 0)]
    [InlineData(new ulong[] { 0, 100 }, 200)]
    [InlineData(new ulong[] { 100, 100 }, 300)]
    [InlineData(new ulong[] { 10, 100, 40 }, 240)]
    public void A_chain_is_expected_to_speed_up_once_it_is_alone(ulong[] lengths, double seconds) =>
        Assert.Equal(seconds, Create(Measured(1, 2), Measured(4, 3)).ExpectedSeconds(lengths));

    private static LaneKernel Measured(int lanes, double seconds, bool isPaired = false) =>
        new(HashFunction.Sha512, lanes, lanes, 0) { SecondsPerStep = seconds, IsPaired = isPaired };

    private static ChainLanes Create(params LaneKernel[] kernels) => new(new LanePlan<LaneKernel>(kernels), fault: null);
}
