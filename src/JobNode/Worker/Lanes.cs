using JobNode.Hashing;

namespace JobNode.Worker;

/// <summary>The chains in the lanes of one hash thread. Only that thread may use it.</summary>
internal sealed class Lanes(ChainLanes kernel)
{
    /// <summary>The time of shorter kernel calls says more about switches between threads than about the speed.</summary>
    private const double MinSampleSeconds = 0.001;

    private readonly Chain[] _chains = new Chain[kernel.Lanes];

    /// <summary>The number of chains, which are in lanes 0 to <see cref="Active"/>-1.</summary>
    public int Active { get; private set; }

    public int Free => kernel.Lanes - Active;

    public ReadOnlySpan<Chain> Chains => _chains.AsSpan(0, Active);

    /// <summary>Chains that were finished or dropped since the caller last cleared this list.</summary>
    public List<Chain> Ended { get; } = [];

    /// <summary>See <see cref="LocalRunQueue.Work"/>; since the caller last reset it.</summary>
    public (ulong Iterations, TimeSpan Time, double ExpectedSeconds) Work { get; set; }

    public void Take(Chain chain)
    {
        kernel.Load(Active, chain.Digest.Bytes);
        chain.Slice = TimeSpan.Zero;
        _chains[Active++] = chain;
    }

    /// <summary>Returns the number of steps for the next kernel call: until the first chain ends, but not more than
    /// this.</summary>
    public ulong NextSteps(ulong maxSteps)
    {
        foreach (Chain chain in Chains)
        {
            maxSteps = Math.Min(maxSteps, chain.Left);
        }

        return maxSteps;
    }

    /// <summary>Records that all chains were advanced, and removes those that are finished or dropped.</summary>
    public void Advanced(ulong steps, TimeSpan elapsed)
    {
        double expected = kernel.ExpectedSeconds(Active, steps);
        bool isSample = expected >= MinSampleSeconds;
        Work = (
            Work.Iterations + (steps * (ulong)Active),
            Work.Time + (isSample ? elapsed : TimeSpan.Zero),
            Work.ExpectedSeconds + (isSample ? expected : 0));

        // From the last lane to the first, so that the chain moved into a gap has already been handled.
        for (int lane = Active - 1; lane >= 0; lane--)
        {
            Chain chain = _chains[lane];
            chain.Done += steps;
            chain.Slice += elapsed;
            if (chain.Left == 0 || chain.IsDropped)
            {
                Ended.Add(Vacate(lane));
            }
        }
    }

    /// <summary>Copies the current digests to the chains, which stay in their lanes.</summary>
    public void Snapshot()
    {
        for (int lane = 0; lane < Active; lane++)
        {
            kernel.Store(lane, _chains[lane].Digest.Bytes);
        }
    }

    /// <summary>Releases chains that have had their slice.</summary>
    public void Release(int max, TimeSpan slice, List<Chain> into)
    {
        for (int lane = Active - 1; lane >= 0 && max > 0; lane--)
        {
            if (_chains[lane].Slice >= slice)
            {
                into.Add(Vacate(lane));
                max--;
            }
        }
    }

    private Chain Vacate(int lane)
    {
        Chain chain = _chains[lane];
        kernel.Store(lane, chain.Digest.Bytes);
        int last = --Active;
        if (lane != last)
        {
            kernel.Move(last, lane);
            _chains[lane] = _chains[last];
        }

        _chains[last] = null!;
        return chain;
    }
}
