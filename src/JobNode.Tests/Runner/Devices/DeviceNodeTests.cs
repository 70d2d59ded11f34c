using Grpc.Core;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Protocol;
using JobNode.Runner.Devices;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Hashing;
using JobNode.Tests.Hashing.Gpus;
using JobNode.Tests.Support;

namespace JobNode.Tests.Runner.Devices;

/// <summary>Nodes without hash threads, of which the last has a simulated GPU.</summary>
public sealed class DeviceNodeTests
{
    private const int Iterations = 1000;

    [Theory]
    [InlineData(1, RecheckThreshold.Default)]
    [InlineData(1, 100)]
    [InlineData(2, RecheckThreshold.Default)]
    public async Task Jobs_finish_on_the_device_although_its_driver_crashes(int nodes, ulong recheckFrom)
    {
        var machine = new FakeGpus(FakeGpus.Device(0))
        {
            AfterCall = (call, lanes) => _ = call == 2 ? throw new GpuException("it is gone") : 0,
        };
        await using ClusterUnderTest cluster = Create(nodes, machine, options => options with { RecheckFrom = recheckFrom });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => cluster.EnqueueAsync(0, iterations: Iterations)));

        await cluster.SkipUntilAsync(async () => (await cluster.StatusAsync(0)).Queue.Completed == 20, cluster.Describe);
        Assert.All(await cluster.PullAsync(0, 20), job => Assert.Equal(ExpectedResult, job.Result));

        // One driver has searched, and one has crashed.
        Assert.Equal((3, 1), (machine.Started, machine.Running));
        Assert.True(recheckFrom > Iterations || machine.Calls.All(call => call.Lanes % 2 == 0), "a chain has had only one lane");
    }

    [Fact]
    public async Task The_status_and_the_metrics_show_the_device_and_its_trouble_while_the_node_stays_ready()
    {
        bool isBroken = true;
        var machine = new FakeGpus(FakeGpus.Device(0))
        {
            BeforeList = () => _ = isBroken ? throw new GpuException("it hangs") : 0,
        };
        await using ClusterUnderTest cluster = Create(1, machine);
        await cluster.StartAsync();
        await cluster.UntilFindingAsync("--gpu auto finds no GPU. The GPUs cannot be listed: it hangs.");
        Assert.Equal("ready", (await cluster.StatusAsync(0)).Node.State);

        isBroken = false;
        await cluster.SkipUntilAsync(async () => await cluster.StatusAsync(0) is { IterationsPerSecond: > 0 }, cluster.Describe);
        MemberStatus node = Assert.Single((await cluster.StatusAsync(0)).Nodes);
        Assert.True(node.Devices is [{ Name: "Fake", Lanes: 128, IterationsPerSecond: > 127e3 and < 129e3, Problem: null }]);
        Assert.DoesNotContain(node.Warnings, warning => warning.Contains("GPU"));
        Assert.Matches(@"jobnode_gpu_lanes\{.*gpu=""0"".*\} 128", await cluster.Http.GetStringAsync(cluster.Api(0, "/metrics")));
        CliRun status = await CliRun.OfAsync($"status --verbose --node {cluster.OptionsOf(0).Listen}");
        Assert.Matches(@"GPU 0 +ready +Fake +0/128 ", status.Output);

        cluster.Get<DeviceService>(0).IsLeaderTooOld = true;
        await cluster.UntilFindingAsync("the leader is older than 0.36");
        await cluster.SkipUntilAsync(async () => !(await cluster.StatusAsync(0)).HasComputingNode(), cluster.Describe);
    }

    [Fact]
    public async Task A_wrong_lane_quarantines_the_node()
    {
        await using ClusterUnderTest cluster =
            Create(1, new FakeGpus(FakeGpus.Device(0)), options => options with { GpuFault = new KernelFault(OneIn: 1) });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.EnqueueAsync(0, iterations: Iterations);
        await cluster.UntilFindingAsync("GPU 0 (Fake) computed a lane wrongly");
        Assert.Equal(0, (await cluster.StatusAsync(0)).Queue.Completed);
    }

    /// <summary>The CPU samples a chain in either of its lanes, so it may not notice.</summary>
    [Fact]
    public void A_rechecked_chain_whose_lanes_differ_makes_no_progress()
    {
        var machine = new FakeGpus(FakeGpus.Device(0)) { AfterCall = (_, lanes) => lanes.Span[^1].Digest = default };
        using var gpu = new Gpu(FakeGpus.Device(0), machine.Start, fault: null, onFailure: _ => { });
        var runner = new DeviceRunner(gpu, Vectors.Kernel, TimeProvider.System);
        ChainPiece piece = TimeLock.CreatePiece(HashFunction.Sha512.Hash([]), 0, 100);
        runner.Jobs.Add(Enumerable.Range(0, 60).Select(
            job => new ChainState(piece.ToMessage(SimulatedCluster.IdOf(job))) { IsRechecked = true }));
        Assert.True(runner.Compute(_ => { }, TestContext.Current.CancellationToken).IsMiscalculation);
        Assert.Empty(runner.Jobs.TakeProgress().Concat(runner.Jobs.TakeFinished().Finished));
    }

    [Fact]
    public async Task A_leader_that_does_not_know_devices_is_offered_none()
    {
        await using ClusterUnderTest cluster = Create(1, new FakeGpus(FakeGpus.Device(0)));
        await cluster.StartAsync();
        await Wait.UntilAsync(() => cluster.Get<DeviceService>(0).Slots is [{ Runner: not null }], "the device is open");

        var leaving = new TaskCompletionSource();
        Task serving = cluster.Get<DeviceSessions>(0).RunAsync(Connect, new TaskCompletionSource().Task, leaving.Task, default);
        leaving.SetResult();
        await serving;
        Assert.True(serving.IsCompletedSuccessfully);

        static AsyncDuplexStreamingCall<FromRunner, FromLeader> Connect(CancellationToken _) =>
            throw new InvalidOperationException("A device has connected.");
    }

    private static string ExpectedResult => Convert.ToHexStringLower(TestChain.Iterate("sha512", [(byte)'x'], Iterations));

    private static ClusterUnderTest Create(int nodes, FakeGpus machine, Func<NodeOptions, NodeOptions>? adapt = null) => new(
        nodes,
        adapt: (options, node) => (adapt?.Invoke(options) ?? options) with
        {
            Threads = 0,
            Gpus = node == nodes - 1 ? GpuChoice.Auto : GpuChoice.Off,
            StartGpuDriver = _ => machine.Start(),
        });
}
