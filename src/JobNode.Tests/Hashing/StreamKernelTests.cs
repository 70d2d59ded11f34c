using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Kernels.Generated;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Platform.Posix;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

/// <summary>Tests every single-message kernel that this CPU can run, whichever of them is the fastest.</summary>
public sealed unsafe class StreamKernelTests
{
    [Theory]
    [EachFunction]
    public void Every_kernel_matches_the_platform_at_every_length_alignment_and_split(string name)
    {
        HashFunction function = HashFunction.Find(name)!;
        Random random = new(1);
        foreach (int length in (int[])[.. Enumerable.Range(0, 1200), 65_536, 100_000, 1_000_003])
        {
            int offset = random.Next(64);
            byte[] buffer = new byte[offset + length + (2 * function.BlockBytes)];
            random.NextBytes(buffer);
            string expected = Convert.ToHexStringLower(TestChain.Iterate(name, buffer[offset..(offset + length)], 1));
            int blocks = BodyHasher.Pad(function, buffer.AsSpan(offset), length, (ulong)length) / function.BlockBytes;
            int split = random.Next(blocks + 1);
            foreach ((int index, MessageKernel kernel) in function.Streams.Index())
            {
                ulong[] state = function.InitialState.ToArray();
                fixed (byte* message = &buffer[offset])
                {
                    kernel.Absorb(state, [(nint)message], split);
                    kernel.Absorb(state, [(nint)(message + (split * function.BlockBytes))], blocks - split);
                }

                Digest512 digest = default;
                function.WriteDigest(state, digest.Bytes);
                Assert.True(expected == function.Format(digest), $"kernel {index}, {length} bytes, split at block {split}");
            }
        }
    }

    /// <summary>The kernels load two blocks at a time. Reading too far crashes the test process.</summary>
    [Theory]
    [EachFunction]
    public void No_kernel_reads_past_the_last_block(string name)
    {
        Needs.Linux();
        const int NoAccess = 0;
        const int ReadAndWrite = 3;
        HashFunction function = HashFunction.Find(name)!;
        var page = (nuint)Environment.SystemPageSize;
        byte* end = (byte*)NativeMemory.AlignedAlloc(2 * page, page) + page;
        Assert.Equal(0, Libc.Protect(end, page, NoAccess));
        foreach (MessageKernel kernel in function.Streams)
        {
            for (int blocks = 0; blocks <= 5; blocks++)
            {
                kernel.Absorb(new ulong[HashFunction.StateWords], [(nint)(end - (blocks * function.BlockBytes))], blocks);
            }
        }

        Assert.Equal(0, Libc.Protect(end, page, ReadAndWrite));
        NativeMemory.AlignedFree(end - page);
    }

    [Fact]
    [SystemTest("gcc")]
    public void The_kernels_in_C_are_candidates_where_the_CPU_can_run_them()
    {
        Needs.Linux();
        Needs.Avx2();
        int avx512 = Avx512Library.IsSupported ? 1 : 0;
        Assert.Equal(2 + avx512 + (X86Sha.HasSha512 ? 1 : 0), HashFunction.Sha512.Streams.Count);
        Assert.Equal(2 + avx512 + (X86Sha.HasSha256 ? 1 : 0), HashFunction.Sha256.Streams.Count);
        Assert.All(HashFunction.All, function => Assert.Contains(function.Stream, function.Streams));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_fastest_correct_kernel_is_selected(bool isFirst)
    {
        MessageKernel fast = PortableKernels.OneMessage();
        var slow = new MessageKernel(HashFunction.Sha512, 1, 1, &AbsorbSlowly);
        var wrong = new MessageKernel(HashFunction.Sha512, 1, 1, &AbsorbNothing);
        Assert.Same(fast, KernelCalibration.SelectStream(isFirst ? [fast, wrong, slow] : [slow, wrong, fast]));
    }

    [Fact]
    public void The_reference_replaces_the_kernels_if_all_are_wrong()
    {
        var wrong = new MessageKernel(HashFunction.Sha512, 1, 1, &AbsorbNothing);
        Assert.NotNull(wrong.SelfTest());
        Assert.Null(KernelCalibration.SelectStream([wrong]).SelfTest());
    }

    private static void AbsorbNothing(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps)
    {
    }

    private static void AbsorbSlowly(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps)
    {
        ArmMessageKernels.Absorb1(state, scratch, constants, blocks, steps);
        for (ulong wasted = 0; wasted < 200_000 * steps; wasted++)
        {
            Volatile.Read(ref *state);
        }
    }
}
