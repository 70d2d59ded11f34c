using System.Runtime.CompilerServices;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Kernels;

/// <summary>A kernel that advances one chain per lane.</summary>
/// <param name="function">The hash function.</param>
/// <param name="lanes">See <see cref="Kernel"/>.</param>
/// <param name="vectorLanes">See <see cref="Kernel"/>.</param>
/// <param name="code">The native entry point. It takes the chain states, scratch space for the message schedules, the round
/// constants and the step count.</param>
internal sealed unsafe class LaneKernel(HashFunction function, int lanes, int vectorLanes, nint code)
    : Kernel(function, lanes, vectorLanes)
{
    /// <summary>Creates a kernel from a generated method for 64-bit words.</summary>
    public LaneKernel(HashFunction function, int lanes, int vectorLanes, delegate*<ulong*, ulong*, ulong*, ulong, void> code)
        : this(function, lanes, vectorLanes, (nint)code)
    {
        // Make a managed call first, so that the JIT compiles the method before it is called as native code.
        code(null, null, null, 0);
    }

    /// <summary>Creates a kernel from a generated method for 32-bit words.</summary>
    public LaneKernel(HashFunction function, int lanes, int vectorLanes, delegate*<uint*, uint*, uint*, ulong, void> code)
        : this(function, lanes, vectorLanes, (nint)code) => code(null, null, null, 0);

    /// <summary>Whether the kernel spends a vector on one chain, to compute both halves of a round at once.</summary>
    public bool IsPaired { get; init; }

    /// <summary>
    /// Advances up to <see cref="Kernel.Lanes"/> chains of eight words each, on the idle thread if one is given.
    /// </summary>
    [SkipLocalsInit]
    public void Advance(Span<ulong> chains, ulong steps, IdleThread? idle = null)
    {
        byte* buffer = stackalloc byte[StackBytes];
        ulong* state = Align(buffer);
        Scatter(chains, state);
        fixed (byte* constants = Function.RoundConstants.Span)
        {
            var call = new KernelCall
            {
                Code = (delegate* unmanaged<ulong*, ulong*, ulong*, ulong, void>)code,
                State = state,
                Scratch = state + ScratchOffset,
                Constants = (ulong*)constants,
                Steps = steps,
            };
            if (idle is null)
            {
                call.Run();
            }
            else
            {
                idle.Run(call, TimeSpan.FromSeconds(steps * SecondsPerStep));
            }
        }

        Gather(state, chains);
    }

    protected override void RunWithReference(Span<ulong> actual, Span<ulong> expected, int steps)
    {
        Advance(actual, (ulong)steps);
        for (int lane = 0; lane < Lanes; lane++)
        {
            Function.Advance(expected.Slice(lane * StateWords, StateWords), steps);
        }
    }

    protected override void RunForTiming(Span<ulong> states, int steps) => Advance(states, (ulong)steps);
}
