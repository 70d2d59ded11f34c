using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing;

/// <summary>
/// The chains that one thread computes in parallel. The n active chains must occupy lanes [0, n); see <see cref="Move"/>. Not
/// thread-safe.
/// </summary>
internal sealed class ChainLanes(LanePlan<LaneKernel> plan, KernelFault? fault)
{
    /// <summary>A chain that takes at most this much longer than alone counts as running at full speed.</summary>
    private const double MaxNarrowSlowdown = 1.15;

    private readonly ulong[] _chains = new ulong[plan.Lanes * StateWords];

    public HashFunction Function => plan.Function;

    /// <summary>The width of the kernel with the highest throughput.</summary>
    public int Lanes => plan.Lanes;

    /// <summary>
    /// The most chains that each run about as fast as a single one in an ordinary kernel. A paired kernel is faster still, but
    /// matching it would cost two thirds of the thread's throughput, and leave no room for a second urgent chain.
    /// </summary>
    public int NarrowLanes { get; } = CountNarrowLanes(plan);

    /// <summary>Throughput with all lanes busy, as calibrated at startup.</summary>
    public double FullIterationsPerSecond => Lanes / plan.SecondsPerStep(Lanes);

    /// <summary>Throughput of a single chain, as calibrated at startup.</summary>
    public double ChainIterationsPerSecond => 1 / plan.SecondsPerStep(1);

    /// <summary>Total throughput with 1, 2, ... active chains, as fractions of <see cref="FullIterationsPerSecond"/>.</summary>
    public IEnumerable<float> RelativeSpeeds => Enumerable.Range(1, Lanes).Select(
        chains => (float)(chains / plan.SecondsPerStep(chains) / FullIterationsPerSecond));

    /// <summary>Loads a chain's state, which is just its current digest, into a lane.</summary>
    public void Load(int lane, ReadOnlySpan<byte> digest64)
    {
        Span<ulong> words = Lane(lane);
        Function.ReadWords(digest64, words);
        int bit = fault?.NextBit(8 * Function.DigestBytes) ?? -1;
        if (bit >= 0)
        {
            (int word, int shift) = Math.DivRem(bit, 8 * Function.WordBytes);
            words[word] ^= 1UL << shift;
        }
    }

    public void Store(int lane, Span<byte> digest64) => Function.WriteDigest(Lane(lane), digest64);

    /// <summary>Copies one lane to another, to fill the gap left by a finished chain.</summary>
    public void Move(int from, int to) => Lane(from).CopyTo(Lane(to));

    /// <summary>Advances lanes [0, <paramref name="active"/>) and leaves the others unchanged.</summary>
    public void Advance(int active, ulong steps, IdleThread? idle = null)
    {
        Span<ulong> chains = _chains.AsSpan(0, active * StateWords);
        while (!chains.IsEmpty)
        {
            LaneKernel kernel = plan.FirstKernel(chains.Length / StateWords);
            int words = Math.Min(kernel.Lanes * StateWords, chains.Length);
            kernel.Advance(chains[..words], steps, idle);
            chains = chains[words..];
        }
    }

    /// <summary>Advances up to <see cref="Lanes"/> pieces in place, until one ends or all have done the steps.</summary>
    /// <returns>The iterations computed.</returns>
    public ulong AdvancePieces(Span<ChainPiece> pieces, ulong maxSteps)
    {
        ulong steps = maxSteps;
        for (int lane = 0; lane < pieces.Length; lane++)
        {
            Load(lane, pieces[lane].Digest.Bytes);
            steps = Math.Min(steps, pieces[lane].Left);
        }

        Advance(pieces.Length, steps);
        for (int lane = 0; lane < pieces.Length; lane++)
        {
            Digest512 digest = default;
            Store(lane, digest.Bytes);
            pieces[lane] = pieces[lane] with { Digest = digest, Done = pieces[lane].Done + steps };
        }

        return steps * (ulong)pieces.Length;
    }

    /// <summary>The expected duration of <see cref="Advance"/>, based on the startup calibration.</summary>
    public double ExpectedSeconds(int active, ulong steps) => steps * plan.SecondsPerStep(active);

    /// <summary>The expected duration of chains that start together. The others speed up as the short ones end.</summary>
    /// <param name="lengths">The steps of each chain, for at most <see cref="Lanes"/> chains.</param>
    public double ExpectedSeconds(IEnumerable<ulong> lengths) => lengths.OrderDescending()
        .Select((steps, longer) => ExpectedSeconds(longer + 1, steps) - ExpectedSeconds(longer, steps))
        .Sum();

    private static int CountNarrowLanes(LanePlan<LaneKernel> plan)
    {
        double alone = plan.Timings.Where(timing => !timing.Kernel.IsPaired).Min(timing => (double?)timing.SecondsPerStep)
            ?? plan.SecondsPerStep(1);
        return Enumerable.Range(1, plan.Lanes).Last(chains => plan.SecondsPerStep(chains) <= MaxNarrowSlowdown * alone);
    }

    private Span<ulong> Lane(int lane) => _chains.AsSpan(lane * StateWords, StateWords);
}
