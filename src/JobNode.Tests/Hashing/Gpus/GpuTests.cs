using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;

namespace JobNode.Tests.Hashing.Gpus;

public sealed class GpuTests
{
    private static readonly GpuInfo Nvidia = FakeGpus.Device(0) with { IsNvidia = true };

    [Theory]
    [InlineData("", "", "nvidia plain")]
    [InlineData("#define NVIDIA", "", "plain")]
    [InlineData("", "#define NVIDIA", "plain")]
    [InlineData("#define PLAIN", "", "nvidia")]
    [InlineData("#define PLAIN", "#define NVIDIA", "")]
    public async Task The_fastest_kernel_that_compiles_and_matches_comes_first(string rejected, string wrong, string expected)
    {
        var machine = new FakeGpus(Nvidia)
        {
            BrokenKernel = wrong == "" ? null : wrong,
            BeforeBuild = source => _ = rejected != "" && source.Contains(rejected) ? throw new GpuException("no") : 0,
        };
        List<string> failures = [];
        using GpuPool pool = machine.CreatePool("auto", failures);
        Gpu gpu = Assert.Single(await pool.PrepareAsync(HashFunction.Sha256));
        Assert.Equal(expected, string.Join(' ', gpu.KernelsOf(HashFunction.Sha256).Select(kernel => kernel.Name)));
        Assert.Equal(expected == "" ? 1 : 0, failures.Count);
    }

    [Theory]
    [InlineData("ulong word")]
    [InlineData("uint word")]
    public async Task A_kernel_that_crashes_the_driver_leaves_the_plain_ones_on_a_new_driver(string function)
    {
        var machine = new FakeGpus(Nvidia)
        {
            BeforeBuild = source => _ = source.Contains("#define NVIDIA") && source.Contains($"typedef {function}")
                ? throw new GpuException("it has died") { IsFatal = true }
                : 0,
        };
        using GpuPool pool = machine.CreatePool("auto");
        Gpu gpu = Assert.Single(await pool.PrepareAllAsync());
        Assert.Equal(["plain", "plain"], HashFunction.All.SelectMany(gpu.KernelsOf).Select(kernel => kernel.Name));
        Assert.Equal((2, 1, 2), (machine.Started, machine.Running, gpu.Dropped.Count));
    }

    [Fact]
    public async Task A_launch_takes_50_ms_again_after_the_device_has_become_slower()
    {
        var machine = new FakeGpus(FakeGpus.Device(0));
        using GpuPool pool = machine.CreatePool("0");
        Gpu gpu = Assert.Single(await pool.PrepareAsync(HashFunction.Sha512));
        GpuKernel kernel = gpu.KernelsOf(HashFunction.Sha512)[0];
        ChainPiece[] pieces =
            [.. Enumerable.Repeat(TimeLock.CreatePiece(HashFunction.Sha512.Hash([]), 0, ulong.MaxValue), kernel.Lanes)];
        foreach (double secondsPerStep in (double[])[1e-3, 5e-3, 5e-3])
        {
            machine.SecondsPerStep = secondsPerStep;
            gpu.Advance(kernel, pieces, Vectors.Kernel.CreateLanes(HashFunction.Sha512));
        }

        Assert.Equal([0.05, 0.25, 0.05], machine.Calls.Select(call => call.LaunchSeconds), (a, b) => Math.Abs(a - b) < 0.006);
    }

    [Theory]
    [InlineData("auto", "1 2")]
    [InlineData("OFF", "")]
    [InlineData("0", "0")]
    [InlineData("2, 0,2", "0 2")]
    public async Task Each_chosen_device_has_one_driver_which_ends_with_the_pool(string choice, string expected)
    {
        var machine = new FakeGpus(FakeGpus.Device(0) with { IsCpu = true }, FakeGpus.Device(1), FakeGpus.Device(2));
        using (GpuPool pool = machine.CreatePool(choice))
        {
            IReadOnlyList<Gpu> gpus = await pool.PrepareAsync(HashFunction.Sha256);
            Assert.Equal(expected, string.Join(' ', gpus.Select(gpu => gpu.Info.Number)));
            Assert.Equal(gpus.Count, machine.Started);
        }

        Assert.Equal(0, machine.Running);
    }
}
