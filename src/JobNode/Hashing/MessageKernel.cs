using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.Arm;
using static JobNode.Hashing.Sha512;

namespace JobNode.Hashing;

/// <summary>A multi-buffer kernel, which absorbs blocks of a different message in each lane.</summary>
/// <param name="lanes">See <see cref="Kernel"/>.</param>
/// <param name="vectorLanes">See <see cref="Kernel"/>.</param>
/// <param name="code">The native entry point. It takes the hash values, scratch space for the message schedules, the round
/// constants, one block pointer per lane and the number of blocks per lane.</param>
internal sealed unsafe class MessageKernel(int lanes, int vectorLanes, nint code) : Kernel(lanes, vectorLanes)
{
    /// <summary>The fastest single-message kernel, not yet self-tested.</summary>
    public static readonly MessageKernel Untested = AdvSimd.Arm64.IsSupported
        ? ArmSha512.FindPath()?.MessageKernels[0] ?? new(1, 1, &ArmMessageKernels.Absorb1)
        : new(1, 1, &StreamKernels.Absorb1);

    /// <summary>
    /// The single-message kernel. It is self-tested here because CLI commands use it without creating a
    /// <see cref="ChainKernel"/>.
    /// </summary>
    public static readonly MessageKernel Single = Untested.SelfTestOrFallback();

    /// <summary>Creates a kernel from a generated method.</summary>
    public MessageKernel(int lanes, int vectorLanes, delegate*<ulong*, ulong*, ulong*, ulong**, ulong, void> code)
        : this(lanes, vectorLanes, (nint)code)
    {
        // Make a managed call first, so that the JIT compiles the method before it is called as native code.
        code(null, null, null, null, 0);
    }

    /// <summary>Absorbs the same number of blocks from each of up to <see cref="Kernel.Lanes"/> messages.</summary>
    /// <param name="states">The intermediate hash value of each message, eight words each.</param>
    /// <param name="messages">The address of each message's next block. The memory must be pinned.</param>
    /// <param name="blocks">The number of blocks per message.</param>
    [SkipLocalsInit]
    public void Absorb(Span<ulong> states, ReadOnlySpan<nint> messages, int blocks)
    {
        // Unused lanes still read their input, so point them at the first message.
        nint* pointers = stackalloc nint[Lanes];
        for (int lane = 0; lane < Lanes; lane++)
        {
            pointers[lane] = messages[lane < messages.Length ? lane : 0];
        }

        byte* buffer = stackalloc byte[StackBytes];
        ulong* state = Align(buffer);
        Scatter(states, state);
        fixed (ulong* constants = RoundConstants)
        {
            ((delegate* unmanaged<ulong*, ulong*, ulong*, nint*, ulong, void>)code)(
                state, state + ScratchOffset, constants, pointers, (ulong)blocks);
        }

        Gather(state, states);
    }

    /// <summary>Returns this kernel if it passes its self-test, or else a wrapper around the scalar reference.</summary>
    public MessageKernel SelfTestOrFallback() => SelfTest() is null
        ? this
        : new(1, 1, (nint)(delegate* unmanaged<ulong*, ulong*, ulong*, ulong**, ulong, void>)&AbsorbWithReference);

    protected override void RunWithReference(Span<ulong> actual, Span<ulong> expected, int steps)
    {
        ulong[] words = TestPattern(Lanes * steps * BlockWords, steps + 1);
        for (int block = 0; block < Lanes * steps; block++)
        {
            Compress(expected.Slice(block / steps * DigestWords, DigestWords), words.AsSpan(block * BlockWords, BlockWords));
        }

        BinaryPrimitives.ReverseEndianness(words, words);
        Span<nint> messages = stackalloc nint[Lanes];
        fixed (ulong* first = words)
        {
            for (int lane = 0; lane < Lanes; lane++)
            {
                messages[lane] = (nint)(first + (lane * steps * BlockWords));
            }

            Absorb(actual, messages, steps);
        }
    }

    protected override void RunForTiming(Span<ulong> states, int steps)
    {
        byte* message = stackalloc byte[steps * BlockBytes];
        Absorb(states, [(nint)message], steps);
    }

    [UnmanagedCallersOnly]
    private static void AbsorbWithReference(ulong* state, ulong* scratch, ulong* _, ulong** messages, ulong blocks)
    {
        var words = new Span<ulong>(scratch, BlockWords);
        for (ulong block = 0; block < blocks; block++)
        {
            BinaryPrimitives.ReverseEndianness(new ReadOnlySpan<ulong>(messages[0] + (block * BlockWords), BlockWords), words);
            Compress(new Span<ulong>(state, DigestWords), words);
        }
    }
}
