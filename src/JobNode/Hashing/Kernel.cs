using System.Diagnostics;
using static JobNode.Hashing.Sha512;

namespace JobNode.Hashing;

/// <summary>Code that computes a fixed number of hashes in parallel, each in a lane of the vector registers.</summary>
/// <remarks>
/// Managed kernels are called as if they were native code, even by a thread that .NET does not know (<see cref="IdleThread"/>).
/// This is safe because the kernels use no objects and call nothing, and both calling conventions are the same on Linux.
/// </remarks>
/// <param name="lanes">17 at most.</param>
/// <param name="vectorLanes">Number of lanes in a register. Memory first has word 0 of each of a register's lanes, then word 1, and
/// so on. The last register may have fewer lanes.</param>
internal abstract unsafe class Kernel(int lanes, int vectorLanes)
{
    /// <summary>Stack space for the hash values, the message schedules and the padding of <see cref="Align"/>.</summary>
    protected const int StackBytes = 15 << 10;

    /// <summary>Offset of the message schedules from the hash values.</summary>
    protected const int ScratchOffset = 2 * AlignmentBytes / sizeof(ulong);

    // The generated code for a single lane counts its rounds in the low bits of an address.
    private const int AlignmentBytes = 1024;

    public int Lanes => lanes;

    /// <summary>How long it takes to compress one block in every lane, as measured at start.</summary>
    public double SecondsPerStep { get; set; }

    /// <summary>Throughput of one core with all lanes busy: blocks, or iterations of a chain.</summary>
    public double IterationsPerSecond => Lanes / SecondsPerStep;

    /// <summary>Compares the kernel with the scalar reference.</summary>
    /// <returns>What was wrong, or null.</returns>
    public string? SelfTest()
    {
        foreach (int steps in (ReadOnlySpan<int>)[1, 2, 17])
        {
            // Every lane has different values, so that mixed-up lanes are detected.
            ulong[] actual = TestPattern(Lanes * DigestWords, steps);
            ulong[] expected = [.. actual];
            RunWithReference(actual, expected, steps);
            int matching = expected.AsSpan().CommonPrefixLength(actual);
            if (matching < actual.Length)
            {
                return $"lane {matching / DigestWords} of {Lanes} was wrong after {steps} steps";
            }
        }

        return null;
    }

    /// <summary>Returns the seconds per step of one run with all lanes busy.</summary>
    public double MeasureStep(int steps)
    {
        Span<ulong> states = stackalloc ulong[Lanes * DigestWords];

        // The first call brings the code into the caches.
        RunForTiming(states, 1);
        long start = Stopwatch.GetTimestamp();
        RunForTiming(states, steps);
        return (double)Math.Max(1, Stopwatch.GetTimestamp() - start) / Stopwatch.Frequency / steps;
    }

    /// <summary>Runs the kernel on <paramref name="actual"/>, and the reference on <paramref name="expected"/>.</summary>
    protected abstract void RunWithReference(Span<ulong> actual, Span<ulong> expected, int steps);

    /// <summary>Runs the kernel on arbitrary input.</summary>
    protected abstract void RunForTiming(Span<ulong> states, int steps);

    protected static ulong[] TestPattern(int words, int seed)
    {
        ulong[] pattern = new ulong[words];
        for (int word = 0; word < words; word++)
        {
            pattern[word] = RoundConstants[word % Rounds] * (ulong)(word + seed);
        }

        return pattern;
    }

    protected static ulong* Align(byte* buffer) =>
        (ulong*)(((nuint)buffer + AlignmentBytes - 1) & ~(nuint)(AlignmentBytes - 1));

    /// <summary>Transposes hash values of eight words each into the kernel's layout. Unused lanes hash whatever is in memory,
    /// which is harmless and cheaper than clearing them.</summary>
    protected void Scatter(ReadOnlySpan<ulong> values, ulong* state)
    {
        for (int i = 0; i < values.Length; i += DigestWords)
        {
            ulong* column = Column(state, i / DigestWords, out int stride);
            for (int word = 0; word < DigestWords; word++)
            {
                column[word * stride] = values[i + word];
            }
        }
    }

    /// <summary>The inverse of <see cref="Scatter"/>.</summary>
    protected void Gather(ulong* state, Span<ulong> values)
    {
        for (int i = 0; i < values.Length; i += DigestWords)
        {
            ulong* column = Column(state, i / DigestWords, out int stride);
            for (int word = 0; word < DigestWords; word++)
            {
                values[i + word] = column[word * stride];
            }
        }
    }

    /// <summary>Returns where word 0 of a lane is, and how far it is from there to the next word.</summary>
    private ulong* Column(ulong* state, int lane, out int stride)
    {
        int first = lane / vectorLanes * vectorLanes;
        stride = Math.Min(vectorLanes, Lanes - first);
        return state + (first * DigestWords) + (lane - first);
    }
}
