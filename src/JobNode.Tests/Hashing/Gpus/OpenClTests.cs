using System.Diagnostics;
using JobNode.Hashing;
using JobNode.Hashing.Gpus;
using JobNode.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing.Gpus;

/// <summary>Runs the real driver's process on PoCL, which computes on the CPU.</summary>
[SystemTest]
public sealed class OpenClTests
{
    private const string Pocl = "/etc/OpenCL/vendors/pocl.icd";

    /// <summary>PoCL compiles for seconds, and other tests share the cores.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(4);

    [Theory]
    [InlineData("sha512")]
    [InlineData("sha256")]
    public void The_generated_kernel_matches_the_reference_for_any_lanes_and_counts(string name)
    {
        HashFunction function = HashFunction.Find(name)!;
        using DriverProcess driver = StartDriver();
        int device = driver.ListDevices().First(device => device.IsCpu).Number;

        // Only NVIDIA's compiler knows its assembly language, and the driver outlives that error.
        Assert.Contains(
            "does not compile: ",
            Assert.Throws<GpuException>(() => driver.Build(device, GpuKernel.SourceOf(function, "nvidia"))).Message);
        int kernel = driver.Build(device, GpuKernel.SourceOf(function, "plain"));
        var random = new Random(1);
        foreach (int count in (int[])[1, 127, 128, 1000, 129])
        {
            GpuLane[] lanes =
            [
                .. Enumerable.Range(0, count).Select(
                    _ => new GpuLane(function.Hash(BitConverter.GetBytes(random.NextInt64())), (ulong)random.Next(40))),
            ];
            GpuLane[] expected = Array.ConvertAll(lanes, lane => new GpuLane(Advance(function, lane), 0));
            driver.Run(kernel, lanes, stepsPerLaunch: (uint)random.Next(1, 50));
            Assert.Equal(expected, lanes);
        }

        // Calls that follow each other at once must not share memory.
        GpuLane[] resting = [.. Enumerable.Repeat(new GpuLane(function.Hash([]), 0), 20_000)];
        for (int call = 0; call < 30; call++)
        {
            driver.Run(kernel, resting, stepsPerLaunch: 1);
        }

        Assert.Equal([new GpuLane(function.Hash([]), 0)], resting.Distinct());
    }

    [Theory]
    [InlineData("KILL")]
    [InlineData("TERM")]
    public async Task A_driver_that_dies_fails_its_calls(string signal)
    {
        using DriverProcess driver = StartDriver();
        Assert.NotEmpty(driver.ListDevices());
        await Shell.RunAsync($"kill -{signal} {driver.ProcessId}");
        await AwaitEndAsync(driver.ProcessId);
        Assert.Equal("the driver's process has died", Assert.Throws<GpuException>(driver.ListDevices).Message);
    }

    [Fact]
    public async Task The_drivers_process_dumps_no_core_and_ends_when_its_pipes_close_as_at_the_parents_death()
    {
        int process;
        using (DriverProcess driver = StartDriver())
        {
            Assert.NotEmpty(driver.ListDevices());
            process = driver.ProcessId;
            Assert.Matches(@"Max core file size +[01] +[01] ", await File.ReadAllTextAsync($"/proc/{process}/limits"));
        }

        await AwaitEndAsync(process);
    }

    [Fact]
    public async Task A_driver_that_hangs_is_killed_and_is_not_awaited_again()
    {
        Needs.Linux();
        using var driver = new DriverProcess(["/bin/sh", "-c", "exec sleep 300", "sh"], TimeSpan.FromSeconds(1), default);
        Assert.Equal("the driver has not answered for 1 s", Assert.Throws<GpuException>(driver.ListDevices).Message);
        await AwaitEndAsync(driver.ProcessId);
        Assert.Equal("the driver has not answered for 1 s", Assert.Throws<GpuException>(() => driver.Build(0, "")).Message);
    }

    /// <summary>It compiles nothing, since the program's own timeout is too short for that on a busy machine.</summary>
    [Fact]
    [BinaryTest]
    public async Task The_binary_lists_the_devices_through_a_child_process()
    {
        RequirePocl();
        Shell run = await Shell.TryAsync($"echo secret | '{Needs.Binary()}' lock --for 1s --gpu 99");
        Assert.Equal(2, run.Code);
        Assert.Matches(@"device 99, which does not exist\. This machine has .*OpenCL device \d+ \(\w", run.Output);
    }

    private static void RequirePocl()
    {
        Needs.Linux();
        Needs.Installed(File.Exists(Pocl) && JobNode.Platform.OpenClLoader.IsInstalled, "PoCL");
    }

    private static DriverProcess StartDriver()
    {
        RequirePocl();
        return new DriverProcess([Needs.QuickBuild()], Timeout, TestContext.Current.CancellationToken);
    }

    private static Task AwaitEndAsync(int id) => Wait.UntilAsync(
        () => !Array.Exists(Process.GetProcesses(), process => process.Id == id), "the driver's process has ended");

    private static Digest512 Advance(HashFunction function, GpuLane lane)
    {
        ulong[] words = new ulong[HashFunction.StateWords];
        Digest512 digest = lane.Digest;
        function.ReadWords(digest.Bytes, words);
        function.Advance(words, (long)lane.Steps);
        function.WriteDigest(words, digest.Bytes);
        return digest;
    }
}
