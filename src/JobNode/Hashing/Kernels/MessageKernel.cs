using System.Runtime.CompilerServices;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Kernels;

/// <summary>A multi-buffer kernel, which absorbs blocks of a different message in each lane.</summary>
/// <param name="function">The hash function.</param>
/// <param name="lanes">See <see cref="Kernel"/>.</param>
/// <param name="vectorLanes">See <see cref="Kernel"/>.</param>
/// <param name="code">The native entry point. It takes the hash values, scratch space for the message schedules, the round
/// constants, one block pointer per lane and the number of blocks per lane. 0 selects the scalar reference.</param>
internal sealed unsafe class MessageKernel(HashFunction function, int lanes, int vectorLanes, nint code)
    : Kernel(function, lanes, vectorLanes)
{
    /// <summary>Creates a kernel from a generated method for 64-bit words.</summary>
    public MessageKernel(
        HashFunction function, int lanes, int vectorLanes, delegate*<ulong*, ulong*, ulong*, ulong**, ulong, void> code)
        : this(function, lanes, vectorLanes, (nint)code)
    {
        // Make a managed call first, so that the JIT compiles the method before it is called as native code.
        code(null, null, null, null, 0);
    }

    /// <summary>Creates a kernel from a generated method for 32-bit words.</summary>
    public MessageKernel(
        HashFunction function, int lanes, int vectorLanes, delegate*<uint*, uint*, uint*, uint**, ulong, void> code)
        : this(function, lanes, vectorLanes, (nint)code) => code(null, null, null, null, 0);

    /// <summary>Absorbs the same number of blocks from each of up to <see cref="Kernel.Lanes"/> messages.</summary>
    /// <param name="states">The intermediate hash value of each message, eight words each.</param>
    /// <param name="messages">The address of each message's next block. The memory must be pinned.</param>
    /// <param name="blocks">The number of blocks per message.</param>
    [SkipLocalsInit]
    public void Absorb(Span<ulong> states, ReadOnlySpan<nint> messages, int blocks)
    {
        if (code == 0)
        {
            AbsorbWithReference(states, (byte*)messages[0], blocks);
            return;
        }

        // Unused lanes still read their input, so point them at the first message.
        nint* pointers = stackalloc nint[Lanes];
        for (int lane = 0; lane < Lanes; lane++)
        {
            pointers[lane] = messages[lane < messages.Length ? lane : 0];
        }

        byte* buffer = stackalloc byte[StackBytes];
        ulong* state = Align(buffer);
        Scatter(states, state);
        fixed (byte* constants = Function.RoundConstants.Span)
        {
            ((delegate* unmanaged<ulong*, ulong*, ulong*, nint*, ulong, void>)code)(
                state, state + ScratchOffset, (ulong*)constants, pointers, (ulong)blocks);
        }

        Gather(state, states);
    }

    protected override void RunWithReference(Span<ulong> actual, Span<ulong> expected, int steps)
    {
        byte[] bytes = new byte[Lanes * steps * Function.BlockBytes];
        Function.WriteWords(TestPattern(Lanes * steps * BlockWords, steps + 1), bytes);
        Span<nint> messages = stackalloc nint[Lanes];
        fixed (byte* first = bytes)
        {
            for (int lane = 0; lane < Lanes; lane++)
            {
                messages[lane] = (nint)(first + (lane * steps * Function.BlockBytes));
                AbsorbWithReference(expected.Slice(lane * StateWords, StateWords), (byte*)messages[lane], steps);
            }

            Absorb(actual, messages, steps);
        }
    }

    protected override void RunForTiming(Span<ulong> states, int steps)
    {
        byte* message = stackalloc byte[steps * Function.BlockBytes];
        Absorb(states, [(nint)message], steps);
    }

    private void AbsorbWithReference(Span<ulong> state, byte* message, int blocks)
    {
        Span<ulong> words = stackalloc ulong[BlockWords];
        for (; blocks > 0; blocks--, message += Function.BlockBytes)
        {
            Function.ReadWords(new ReadOnlySpan<byte>(message, Function.BlockBytes), words);
            Function.Compress(state, words);
        }
    }
}
