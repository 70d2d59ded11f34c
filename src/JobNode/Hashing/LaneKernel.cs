using System.Diagnostics;
using System.Runtime.CompilerServices;
using static JobNode.Hashing.Sha512;

namespace JobNode.Hashing;

/// <summary>Code that advances a fixed number of chains in parallel, each in a lane of the vector registers.</summary>
/// <remarks>
/// Managed kernels are called as if they were native code, even by a thread that .NET does not know (<see cref="IdleThread"/>).
/// This is safe because the kernels use no objects and call nothing, and both calling conventions are the same on Linux.
/// </remarks>
internal sealed unsafe class LaneKernel
{
    /// <summary>Stack space for the chains, the message schedules and the padding of <see cref="Align"/>.</summary>
    public const int RoomBytes = 15 << 10;

    // The generated code for a single chain counts its rounds in the low bits of an address.
    private const int AlignmentBytes = 1024;
    private const int StateBytes = 2 * AlignmentBytes;

    private readonly delegate* unmanaged<ulong*, ulong*, ulong*, ulong, void> _code;
    private readonly int _setLanes;

    /// <param name="lanes">Number of chains that the code advances, 17 at most.</param>
    /// <param name="setLanes">Number of lanes in a register. Memory first has word 0 of each of a register's chains, then
    /// word 1, and so on. The last register may have fewer lanes.</param>
    /// <param name="code">Its arguments are the chains, space for the message schedules, the round constants and the number of
    /// steps.</param>
    public LaneKernel(int lanes, int setLanes, delegate*<ulong*, ulong*, ulong*, ulong, void> code)
        : this(lanes, setLanes, (nint)code)
    {
        // The first call must be an ordinary one, because that is when the JIT compiles the code.
        code(null, null, null, 0);
    }

    /// <summary>Creates a kernel from the address of a native function.</summary>
    public LaneKernel(int lanes, int setLanes, nint code)
    {
        _code = (delegate* unmanaged<ulong*, ulong*, ulong*, ulong, void>)code;
        _setLanes = setLanes;
        Lanes = lanes;
    }

    public int Lanes { get; }

    /// <summary>How long it takes to advance all lanes by one hash, as measured at start.</summary>
    public double SecondsPerStep { get; set; }

    /// <summary>The speed of one core with all lanes busy.</summary>
    public double IterationsPerSecond => Lanes / SecondsPerStep;

    /// <summary>Advances up to <see cref="Lanes"/> chains of eight words each, on an idle thread if there is one.</summary>
    [SkipLocalsInit]
    public void Advance(Span<ulong> chains, ulong steps, IdleThread? idle = null)
    {
        byte* room = stackalloc byte[RoomBytes];
        ulong* state = Align(room);
        ulong* scratch = state + (StateBytes / sizeof(ulong));

        // Unused lanes hash whatever is in memory, which is harmless and cheaper than clearing them.
        for (int i = 0; i < chains.Length; i += DigestWords)
        {
            ulong* column = Column(state, i / DigestWords, out int width);
            for (int word = 0; word < DigestWords; word++)
            {
                column[word * width] = chains[i + word];
            }
        }

        fixed (ulong* constants = RoundConstants)
        {
            var call = new KernelCall { Code = _code, State = state, Scratch = scratch, Constants = constants, Steps = steps };
            if (idle is null)
            {
                call.Run();
            }
            else
            {
                idle.Run(call, TimeSpan.FromSeconds(steps * SecondsPerStep));
            }
        }

        for (int i = 0; i < chains.Length; i += DigestWords)
        {
            ulong* column = Column(state, i / DigestWords, out int width);
            for (int word = 0; word < DigestWords; word++)
            {
                chains[i + word] = column[word * width];
            }
        }
    }

    /// <summary>Sets <see cref="SecondsPerStep"/> to the best time so far, after four more rounds. Takes about 2 ms.</summary>
    public void Measure()
    {
        Span<ulong> chains = new ulong[Lanes * DigestWords];
        SecondsPerStep = SecondsPerStep > 0 ? SecondsPerStep : double.PositiveInfinity;
        ulong steps = 1;
        for (int round = 0; round < 4;)
        {
            long start = Stopwatch.GetTimestamp();
            Advance(chains, steps);
            double seconds = Stopwatch.GetElapsedTime(start).TotalSeconds;
            SecondsPerStep = Math.Min(SecondsPerStep, seconds / steps);
            if (seconds < 0.0004)
            {
                // Too short to measure, but a good warm-up.
                steps *= 2;
            }
            else
            {
                round++;
            }
        }
    }

    public static ulong* Align(byte* room) =>
        (ulong*)(((nuint)room + AlignmentBytes - 1) & ~(nuint)(AlignmentBytes - 1));

    /// <summary>Returns where word 0 of a chain is, and how far it is from there to the next word.</summary>
    private ulong* Column(ulong* state, int lane, out int width)
    {
        int first = lane / _setLanes * _setLanes;
        width = Math.Min(_setLanes, Lanes - first);
        return state + (first * DigestWords) + (lane - first);
    }
}
