using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

public sealed class KernelCalibrationTests
{
    private static readonly double[][] Recorded =
    [
        .. File.ReadLines(Repository.PathOf("src/JobNode.Tests/Hashing/kernel-timings.txt"))
            .Where(line => !line.StartsWith('#'))
            .Select(line => line.Split(' ').Skip(1).Select(double.Parse).ToArray()),
    ];

    [Fact]
    public void Under_load_the_kernel_with_the_best_mean_beats_the_one_with_the_best_sample()
    {
        double[][][] starts = [.. Recorded.Chunk(2)];
        Assert.True(starts.Count(start => 5 / start[1].Min() > 4 / start[0].Min()) > 0.7 * starts.Length);
        Assert.True(starts.Count(start => ChooseLanes(4, start[0], start[1]) == 4) > 0.85 * starts.Length);
    }

    /// <summary>Applies the recorded noise to the relative kernel speeds of other CPUs.</summary>
    [Theory]
    [InlineData(4, 1.87 / 2.4, 4)]     // Skylake, AVX2
    [InlineData(16, 3.9 / 5.1, 16)]    // Skylake, AVX-512
    [InlineData(4, 1.23, 5)]           // Zen 5, AVX2
    [InlineData(16, 1.07, 17)]         // Zen 5, AVX-512
    public void An_extra_lane_is_used_exactly_when_it_raises_throughput(int lanes, double gain, int best)
    {
        foreach (double[] noise in Recorded.Chunk(2).Select(start => start[0]))
        {
            // The wider kernel runs second, so shift its noise by one sample.
            double[] wider = [.. noise.Skip(1).Append(noise[^1]).Select(time => time * (lanes + 1) / lanes / gain)];
            Assert.Equal(best, ChooseLanes(lanes, noise, wider));
        }
    }

    /// <summary>The throughputs are those of 4, 8, 16 and 17 lanes with AVX-512.</summary>
    [Theory]
    [InlineData(6.8, 9.7, 9.1, 7.0, 8)]
    [InlineData(6.8, 9.7, 10.2, 7.8, 8)]
    [InlineData(13.2, 13.0, 13.1, 10.2, 8)]
    [InlineData(15, 13.0, 13.1, 10.2, 4)]
    [InlineData(20, 38, 48, 47, 16)]
    [InlineData(20, 38, 48, 51, 17)]
    public void One_register_is_the_width_unless_another_is_clearly_faster(double x4, double x8, double x16, double x17, int best)
    {
        LaneKernel Measured(int lanes, double rate) =>
            new(HashFunction.Sha512, lanes, Math.Min(lanes, 8), 0) { SecondsPerStep = lanes / rate };

        LaneKernel[] all = [Measured(4, x4), Measured(8, x8), Measured(16, x16), Measured(17, x17)];
        Assert.Equal(all.Where(kernel => kernel.Lanes <= best), KernelCalibration.SelectForChains(all));
    }

    /// <summary>The neighbour gets the cycles that one register leaves free, so all widths measure alike.</summary>
    [Theory]
    [InlineData(0x68747541, 0x00b00f21, "4 8 16 17", 8, 16)] // Zen 5
    [InlineData(0x68747541, 0x00b00f21, "8 16 32", 16, 32)] // Zen 5, SHA-256
    [InlineData(0x68747541, 0x00b00f21, "4 5", 4, 4)] // Zen 5, AVX2
    [InlineData(0x68747541, 0x00a10f11, "4 8 16 17", 8, 8)] // Zen 4
    [InlineData(0x756e6547, 0x00050654, "4 8 16 17", 8, 8)] // Skylake
    public void A_neighbour_does_not_narrow_a_core_that_needs_two_registers(
        int vendor, int signature, string widths, int register, int best)
    {
        LaneKernel[] disturbed =
        [
            .. widths.Split(' ').Select(int.Parse).Select(
                lanes => new LaneKernel(HashFunction.Sha512, lanes, Math.Min(lanes, register), 0) { SecondsPerStep = lanes }),
        ];
        int minRegisters = KernelCalibration.MinRegistersOf((leaf, _) => leaf == 0 ? (0, vendor, 0, 0) : (signature, 0, 0, 0));

        Assert.Equal(best, KernelCalibration.SelectForChains(disturbed, minRegisters)[^1].Lanes);
    }

    [Fact]
    public void Outliers_are_excluded() =>
        Assert.Equal(110, KernelCalibration.Estimate([100, 120, 40_000, 100, 9_000, 120, 110]));

    private static int ChooseLanes(int lanes, double[] narrower, double[] wider) => KernelCalibration.SelectForChains(
    [
        new LaneKernel(HashFunction.Sha512, lanes, 4, 0) { SecondsPerStep = KernelCalibration.Estimate(narrower) },
        new LaneKernel(HashFunction.Sha512, lanes + 1, 4, 0) { SecondsPerStep = KernelCalibration.Estimate(wider) },
    ])[^1].Lanes;
}
