using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using System.Security.Cryptography;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Kernels.Generated;
using JobNode.Hosting;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Testing;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Tests.Hashing;

public sealed unsafe partial class KernelCatalogTests
{
    private static volatile bool s_isWaitingForTimer;

    [Theory]
    [InlineData("scalar", 1)]
    [InlineData(null, 0)]
    public void Every_lane_computes_its_own_chain_and_idle_lanes_keep_theirs(string? path, int lanesOfPath) =>
        AssertLanes(path, lanesOfPath);

    [Fact]
    public void Every_lane_of_AVX2_computes_its_own_chain_and_idle_lanes_keep_theirs()
    {
        Needs.Avx2();
        AssertLanes("avx2", 5);
    }

    [Fact]
    public void Every_lane_of_AVX512_computes_its_own_chain_and_idle_lanes_keep_theirs()
    {
        Needs.That(Avx512F.VL.IsSupported, "a CPU with AVX-512");
        AssertLanes("avx512", 17);
    }

    private static void AssertLanes(string? path, int lanesOfPath)
    {
        KernelCatalog all = KernelCatalog.Create(null);
        Assert.Empty(all.Warnings);
        KernelCatalog kernel = path is null ? all : KernelCatalog.Create(path);
        ChainLanes lanes = kernel.CreateLanes(HashFunction.Sha512);
        Assert.Equal(kernel.Baseline.Lanes, lanes.Lanes);
        if (path is not null)
        {
            KernelPath uncalibrated = HashFunction.Sha512.FindPaths([]).Single(found => found.Name == path);
            Assert.Equal(lanesOfPath, uncalibrated.Lanes);

            // Calibration drops the widths that measure slower. They have passed their self-test, or there would be a warning.
            Assert.Equal(path, kernel.Baseline.Name);
            Assert.Contains(uncalibrated.Kernels, candidate => candidate.Lanes == lanes.Lanes);
        }

        foreach (int steps in new[] { 1, 2, 3, 17, 1000 })
        {
            for (int active = 0; active <= lanes.Lanes; active++)
            {
                for (int lane = 0; lane < lanes.Lanes; lane++)
                {
                    lanes.Load(lane, Seed(lane));
                }

                lanes.Advance(active, (ulong)steps);
                for (int lane = 0; lane < lanes.Lanes; lane++)
                {
                    Assert.Equal(lane < active ? Chain(Seed(lane), steps) : Seed(lane), Store(lanes, lane));
                }
            }
        }
    }

    [Fact]
    public void The_scalar_Arm_kernels_are_correct_on_any_CPU()
    {
        var kernel = new LaneKernel(HashFunction.Sha512, 1, 1, &ArmKernels.Advance1);
        ulong[] chain = [1, 2, 3, 4, 5, 6, 7, 8];
        ulong[] expected = [.. chain];
        kernel.Advance(chain, 17);
        HashFunction.Sha512.Advance(expected, 17);
        Assert.Equal(expected, chain);
        Assert.Null(new MessageKernel(HashFunction.Sha512, 1, 1, &ArmMessageKernels.Absorb1).SelfTest());
        Assert.Null(new LaneKernel(HashFunction.Sha256, 1, 1, &ScalarSha256Kernels.Advance1).SelfTest());
        Assert.Null(new MessageKernel(HashFunction.Sha256, 1, 1, &ScalarSha256Kernels.Absorb1).SelfTest());
    }

    [Fact]
    public void Forcing_instructions_that_only_one_function_has_does_not_restrict_the_other()
    {
        KernelPath[] found =
        [
            new("scalar", PortableKernels.OneChain()),
            new("avx2", PortableKernels.FourChains()),
            new("avx2", PortableKernels.OneSha256Chain()),
            new("shani", PortableKernels.OneSha256Chain()),
        ];
        string[] Usable(string forced) =>
            [.. KernelCatalog.Create(forced, found, []).Paths.Select(path => $"{path.Function} {path.Name}")];
        Assert.Equal(["sha512 scalar", "sha512 avx2", "sha256 shani"], Usable("shani"));
        Assert.Equal(["sha512 avx2", "sha256 avx2"], Usable("avx2"));
        Assert.Throws<PlatformNotSupportedException>(() => Usable("armsha512"));
    }

    [Fact]
    public void Chains_that_come_and_go_at_random_keep_their_values()
    {
        const int Seed = 77;
        Random random = new(Seed);
        ChainLanes lanes = KernelCatalog.Create(null).CreateLanes(HashFunction.Sha512);
        List<byte[]> chains = [];
        for (int turn = 0; turn < 400; turn++)
        {
            if (chains.Count < lanes.Lanes && random.Next(2) == 0)
            {
                byte[] value = new byte[64];
                random.NextBytes(value);
                lanes.Load(chains.Count, value);
                chains.Add(value);
            }
            else if (chains.Count > 0 && random.Next(3) == 0)
            {
                int gone = random.Next(chains.Count);
                lanes.Move(chains.Count - 1, gone);
                chains[gone] = chains[^1];
                chains.RemoveAt(chains.Count - 1);
            }

            int steps = random.Next(6);
            lanes.Advance(chains.Count, (ulong)steps);
            for (int lane = 0; lane < chains.Count; lane++)
            {
                chains[lane] = Chain(chains[lane], steps);
                Assert.True(chains[lane].AsSpan().SequenceEqual(Store(lanes, lane)), $"seed {Seed}, turn {turn}");
            }
        }
    }

    [Fact]
    public void A_garbage_collection_does_not_wait_for_a_kernel()
    {
        Needs.Linux();

        // An uninterruptible "kernel" that blocks on a timerfd, which fires after four minutes.
        int timer = CreateTimer(clock: 1, flags: 0);
        long* after = stackalloc long[4] { 0, 0, 240, 0 };
        Assert.Equal(0, SetTimer(timer, 0, after, null));
        LaneKernel waiting = new(HashFunction.Sha512, 1, 1, &WaitForTimer);
        Thread thread = new(() => waiting.Advance(new ulong[8], (ulong)timer));
        thread.Start();
        Assert.True(SpinWait.SpinUntil(() => s_isWaitingForTimer, TimeSpan.FromMinutes(2)), "the kernel has not started");
        GC.Collect(0);
        long* left = stackalloc long[4];

        // Fire the timer now.
        (after[2], after[3]) = (0, 1);
        Assert.Equal(0, SetTimer(timer, 0, after, left));
        thread.Join();
        Assert.True(left[2] > 0, "the GC waited for the kernel");
        using SafeFileHandle closed = new(timer, ownsHandle: true);
    }

    [Fact]
    public void An_unknown_path_is_rejected_with_the_valid_names()
    {
        var error = Assert.Throws<PlatformNotSupportedException>(() => KernelCatalog.Create("sse"));
        Assert.Equal(
            "There is no hash kernel \"sse\". Choose one of scalar, avx2, avx512, neon, armsha512, shani, armsha256, sha512ni.",
            error.Message);
    }

    [Theory]
    [InlineData(832, false)]   // up to AVX2
    [InlineData(2688, true)]
    [InlineData(2696, true)]
    public void Avx512_is_used_only_if_the_OS_saves_its_registers(int bytesSaved, bool isUsed) =>
        Assert.Equal(isUsed, Avx512Library.IsEnabledByOs(
            (leaf, part) => (leaf, part) == (0xD, 7) ? (1024, 1664, 0, 0) : (0, bytesSaved, 0, 0)));

    [Fact]
    public void A_kernel_with_wrong_results_is_disabled_and_reported()
    {
        KernelPath scalar = new("scalar", PortableKernels.OneChain());
        KernelPath flipped = new("avx2", PortableKernels.Chains(4, &FlipBitOfLane2));
        KernelCatalog kernel = KernelCatalog.Create(null, [scalar, flipped], []);
        Assert.Equal("scalar", Assert.Single(kernel.Paths).Name);
        Assert.Equal(
            "hash kernel avx2 is disabled: lane 2 of 4 was wrong after 1 steps of SHA-512", Assert.Single(kernel.Warnings));

        KernelPath swapped = new("avx2", PortableKernels.Chains(4, &SwapLanes0And1));
        var error = Assert.Throws<PlatformNotSupportedException>(() => KernelCatalog.Create("avx2", [swapped], []));
        Assert.Contains("lane 0 of 4 was wrong", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_path_whose_kernel_for_messages_is_wrong_is_disabled_and_logged()
    {
        KernelPath scalar = new("scalar", PortableKernels.OneChain());
        KernelPath wrong = new("avx2", PortableKernels.FourChains())
        {
            MessageKernels = [PortableKernels.Messages(HashFunction.Sha512, 4, &AbsorbFirstMessageInLane3)],
        };
        KernelCatalog kernel = KernelCatalog.Create(null, [scalar, wrong], []);
        Assert.Equal(1, kernel.MessagePlanOf(HashFunction.Sha512).Lanes);

        var log = new FakeLogCollector();
        NodeHost.WarnOfDisabledKernels(kernel, new FakeLogger(log));
        Assert.StartsWith(
            "The hash kernel avx2 is disabled: lane 3 of 4 was wrong after 1 steps of SHA-512. This node uses scalar",
            Assert.Single(log.Lines));
    }

    [Fact]
    public void Wide_kernels_are_not_used_where_they_are_slower()
    {
        KernelPath scalar = new("scalar", PortableKernels.OneChain());
        KernelPath slow = new("avx2", PortableKernels.Chains(4, &AdvanceSlowly));
        KernelCatalog kernel = KernelCatalog.Create(null, [scalar, slow], []);
        Assert.Equal(scalar.Name, kernel.Baseline.Name);
        Assert.Equal(1, kernel.CreateLanes(HashFunction.Sha512).Lanes);
    }

    [Fact]
    public void More_lanes_are_not_used_where_they_are_slower()
    {
        KernelPath path = new(
            "avx2",
            PortableKernels.FourChains(),
            PortableKernels.Chains(5, &AdvanceFiveSlowly));
        KernelCatalog kernel = KernelCatalog.Create(null, [path], []);
        Assert.Empty(kernel.Warnings);
        Assert.Equal(4, kernel.Baseline.Lanes);
        Assert.Equal(4, kernel.CreateLanes(HashFunction.Sha512).Lanes);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Of_kernels_with_the_same_lanes_only_the_fastest_is_used(bool isFirst)
    {
        LaneKernel fast = PortableKernels.FourChains();
        LaneKernel slow = PortableKernels.Chains(4, &AdvanceSlowly);
        KernelCatalog kernel = KernelCatalog.Create(null, [new("avx2", isFirst ? [fast, slow] : [slow, fast])], []);
        Assert.Empty(kernel.Warnings);
        Assert.Same(fast, Assert.Single(kernel.Baseline.Kernels));
    }

    private static void WaitForTimer(ulong* state, ulong* scratch, ulong* constants, ulong timer)
    {
        s_isWaitingForTimer = timer != 0;
        Read((int)timer, scratch, timer == 0 ? 0u : sizeof(ulong));
    }

    [LibraryImport("libc", EntryPoint = "timerfd_create")]
    private static partial int CreateTimer(int clock, int flags);

    [LibraryImport("libc", EntryPoint = "timerfd_settime")]
    private static partial int SetTimer(int timer, int flags, long* value, long* old);

    // Without a GC transition, the thread stays in the GC mode of its caller.
    [LibraryImport("libc", EntryPoint = "read"), SuppressGCTransition]
    private static partial void Read(int file, void* buffer, nuint count);

    [UnmanagedCallersOnly]
    private static void FlipBitOfLane2(ulong* state, ulong* scratch, ulong* constants, ulong steps)
    {
        PortableKernels.Advance(4, state, scratch, constants, steps);
        state[(2 * 8) + 7] ^= 1;
    }

    [UnmanagedCallersOnly]
    private static void AbsorbFirstMessageInLane3(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps)
    {
        blocks[3] = blocks[0];
        PortableKernels.Absorb(4, state, scratch, constants, blocks, steps);
    }

    [UnmanagedCallersOnly]
    private static void AdvanceSlowly(ulong* state, ulong* scratch, ulong* constants, ulong steps)
    {
        PortableKernels.Advance(4, state, scratch, constants, steps);
        Waste(state, steps);
    }

    [UnmanagedCallersOnly]
    private static void AdvanceFiveSlowly(ulong* state, ulong* scratch, ulong* constants, ulong steps)
    {
        PortableKernels.Advance(5, state, scratch, constants, steps);
        Waste(state, steps);
    }

    private static void Waste(ulong* state, ulong steps)
    {
        for (ulong wasted = 0; wasted < 20_000 * steps; wasted++)
        {
            Volatile.Read(ref *state);
        }
    }

    [UnmanagedCallersOnly]
    private static void SwapLanes0And1(ulong* state, ulong* scratch, ulong* constants, ulong steps)
    {
        PortableKernels.Advance(4, state, scratch, constants, steps);
        for (int word = 0; word < 8; word++)
        {
            (state[word], state[8 + word]) = (state[8 + word], state[word]);
        }
    }

    private static byte[] Seed(int lane) => SHA512.HashData([(byte)lane, 7]);

    private static byte[] Store(ChainLanes lanes, int lane)
    {
        byte[] digest = new byte[64];
        lanes.Store(lane, digest);
        return digest;
    }

    private static byte[] Chain(byte[] digest, int steps)
    {
        for (; steps > 0; steps--)
        {
            digest = SHA512.HashData(digest);
        }

        return digest;
    }
}
