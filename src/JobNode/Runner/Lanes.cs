using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Runner;

/// <summary>The chains in one hash thread's lanes. Only that thread uses them. They all have the same function.</summary>
/// <param name="kernels">The kernels, by <see cref="HashFunction.Index"/>.</param>
internal sealed class Lanes(params ChainLanes[] kernels)
{
    /// <summary>The timing of shorter kernel calls reflects context switches more than hashing speed.</summary>
    private const double MinSampleSeconds = 0.001;

    /// <summary>Work from long before a stall must not hide that the node is starved now.</summary>
    private const double MaxUnsampledSeconds = 0.25;

    /// <summary>See <see cref="ShouldDrain"/>.</summary>
    private const ulong StepsPerDrainStep = 12;

    private readonly Chain[] _chains = new Chain[kernels.Max(kernel => kernel.Lanes)];
    private ulong _stepsSinceEmpty;

    /// <summary>The expected duration of the calls since the last sample.</summary>
    private double _unsampledSeconds;

    /// <summary>A kernel call that takes longer than this is considered stalled, waiting for a core.</summary>
    public static TimeSpan MinStall { get; } = TimeSpan.FromMilliseconds(100);

    public HashFunction Function { get; private set; } = HashFunction.Baseline;

    /// <summary>Whether the lanes are for <see cref="Check"/>s. They then have no other chains.</summary>
    public bool IsChecking { get; private set; }

    public ChainLanes Kernel => kernels[Function.Index];

    /// <summary>The time spent hashing since the last <see cref="SwitchTo"/>. Checks of both functions share one.</summary>
    public TimeSpan Slice { get; private set; }

    /// <summary>The time spent hashing since the caller last reset it.</summary>
    public TimeSpan Elapsed { get; set; }

    /// <summary>The number of chains. They occupy lanes 0 to <see cref="Active"/> - 1.</summary>
    public int Active { get; private set; }

    public int Free => Kernel.Lanes - Active;

    /// <summary><see cref="Active"/>, scaled to the lanes of <see cref="HashFunction.Baseline"/>, which a node reports.</summary>
    public int Busy => ((Active * kernels[HashFunction.Baseline.Index].Lanes) + Kernel.Lanes - 1) / Kernel.Lanes;

    public ReadOnlySpan<Chain> Chains => _chains.AsSpan(0, Active);

    /// <summary>Chains that were finished or dropped since the caller last cleared this list.</summary>
    public List<Chain> Ended { get; } = [];

    /// <summary>Like <see cref="LocalQueue.Work"/>, but for this thread and since the caller last reset it.</summary>
    public (ulong Iterations, TimeSpan Time, double ExpectedSeconds) Work { get; set; }

    public void SwitchTo(HashFunction function, bool isChecking = false)
    {
        Invariant.That(Active == 0, "only empty lanes change their function");

        // A pass of checks has one time limit, however often it changes the function.
        bool continuesPass = IsChecking && isChecking;
        if (!continuesPass)
        {
            Slice = TimeSpan.Zero;
        }

        Function = function;
        IsChecking = isChecking;
    }

    public void Take(Chain chain)
    {
        Kernel.Load(Active, chain.Digest.Bytes);
        chain.Slice = TimeSpan.Zero;
        _chains[Active] = chain;
        Active++;
    }

    /// <summary>
    /// Returns the step count for the next kernel call: until the first chain finishes, up to the given maximum.
    /// </summary>
    public ulong NextSteps(ulong maxSteps)
    {
        foreach (Chain chain in Chains)
        {
            maxSteps = Math.Min(maxSteps, chain.Left);
        }

        return maxSteps;
    }

    /// <summary>
    /// Whether free lanes should stay free until all chains have ended. The leader sends jobs in the order of their lengths, so
    /// chains that start together also end together, and share one handover to the <see cref="IdleThread"/>. Lanes that are
    /// refilled singly drift apart, until each job needs its own. Draining takes a bounded share of the steps.
    /// </summary>
    public bool ShouldDrain(ulong maxSteps)
    {
        ulong limit = Math.Min(maxSteps, _stepsSinceEmpty / StepsPerDrainStep);
        foreach (Chain chain in Chains)
        {
            if (chain.Left > limit)
            {
                return false;
            }
        }

        return Active > 0;
    }

    /// <summary>Whether the thread has hashed for a slice, and so has one of its long chains, if it has any.</summary>
    public bool HasHadTurn(TimeSpan slice)
    {
        bool hasLong = false;
        foreach (Chain chain in Chains)
        {
            if (chain.Slice >= slice)
            {
                return true;
            }

            hasLong |= !chain.IsShort;
        }

        return !hasLong && Slice >= slice;
    }

    /// <summary>Accounts for a kernel call and evicts the chains that are finished or dropped.</summary>
    public void OnAdvanced(ulong steps, TimeSpan elapsed)
    {
        double expected = Kernel.ExpectedSeconds(Active, steps);
        (ulong iterations, TimeSpan time, double expectedSeconds) = Work;
        iterations += steps * (ulong)Active;
        if (expected >= MinSampleSeconds || elapsed > MinStall)
        {
            // Of short calls, only the stalled ones are sampled. Without the work between them, the speed would seem to be 0.
            double between = expected < MinSampleSeconds ? _unsampledSeconds : 0;
            time += elapsed + TimeSpan.FromSeconds(between);
            expectedSeconds += expected + between;
            _unsampledSeconds = 0;
        }
        else
        {
            _unsampledSeconds = Math.Min(_unsampledSeconds + expected, MaxUnsampledSeconds);
        }

        Work = (iterations, time, expectedSeconds);
        Slice += elapsed;
        Elapsed += elapsed;

        // Iterate backward, so that a chain moved into a vacated lane has already been visited.
        for (int lane = Active - 1; lane >= 0; lane--)
        {
            Chain chain = _chains[lane];
            chain.Done += steps;
            chain.Slice += elapsed;
            chain.Unconfirmed?.Uncut += elapsed;
            if (chain.Left == 0 || chain.IsDropped)
            {
                Ended.Add(Vacate(lane));
            }
        }

        _stepsSinceEmpty = Active == 0 ? 0 : _stepsSinceEmpty + steps;
    }

    /// <summary>Copies the current digests to the chains, which stay in their lanes.</summary>
    public void StoreDigests()
    {
        for (int lane = 0; lane < Active; lane++)
        {
            Kernel.Store(lane, _chains[lane].Digest.Bytes);
        }
    }

    /// <summary>Evicts up to the given number of urgent or of ordinary chains that have used up their time slice.</summary>
    public void Release(int max, TimeSpan slice, bool isUrgent, List<Chain> into)
    {
        for (int lane = Active - 1; lane >= 0 && max > 0; lane--)
        {
            if (_chains[lane].Slice >= slice && _chains[lane].IsUrgent == isUrgent)
            {
                into.Add(Vacate(lane));
                max--;
            }
        }
    }

    /// <summary>Evicts the chain in a lane. The chain of the last lane takes its place.</summary>
    public Chain Vacate(int lane)
    {
        Chain chain = _chains[lane];
        Kernel.Store(lane, chain.Digest.Bytes);
        Active--;
        int last = Active;
        if (lane != last)
        {
            Kernel.Move(last, lane);
            _chains[lane] = _chains[last];
        }

        _chains[last] = null!;
        return chain;
    }
}
