using JobNode.Hashing;
using JobNode.Protocol;

namespace JobNode.Scheduler.Runners;

/// <summary>What a node has measured for one function. A node that lacks the function has no lanes for it.</summary>
/// <param name="Threads">The node's hash threads, which all functions share.</param>
/// <param name="Lanes">The chains that it can compute at once.</param>
/// <param name="FullRate">Iterations per second with all lanes busy.</param>
/// <param name="ChainRate">Iterations per second of a single chain.</param>
/// <param name="LaneShares">The fraction of the full rate with 1, 2, ... chains per thread.</param>
/// <param name="NarrowLanes">The chains in a thread that has urgent ones; 0 if the node never narrows one.</param>
internal readonly record struct NodeSpeed(
    uint Threads, uint Lanes, double FullRate, double ChainRate, IReadOnlyList<float> LaneShares, uint NarrowLanes)
{
    /// <summary>Iterations per second of an urgent chain, with all narrow lanes busy.</summary>
    public double UrgentRate => ChainRateOf((int)(Threads * NarrowLanes));

    /// <summary>The prefetch window for short jobs, in iterations.</summary>
    public double ShortPrefetch =>
        Math.Max(FullRate * SchedulingPolicy.ShortPrefetchSeconds, SchedulingPolicy.MinShortIterationsPerLane * Lanes);

    /// <summary>Iterations per second of one chain, with all lanes busy.</summary>
    public double LaneRate => Math.Min(ChainRate, FullRate / Math.Max(1, Lanes));

    public static NodeSpeed Of(Member node, HashFunction function)
    {
        if (function == HashFunction.Baseline)
        {
            return new(node.Threads, node.Lanes, node.FullRate, node.ChainRate, node.LaneShares, node.NarrowLanes);
        }

        return node.Speeds.TryGetValue(function.Index, out Speed? speed)
            ? new(node.Threads, speed.Lanes, speed.FullRate, speed.ChainRate, speed.LaneShares, speed.NarrowLanes)
            : new(node.Threads, 0, 0, 0, [], 0);
    }

    /// <summary>Total iterations per second. A node spreads chains over all of its threads before it fills their lanes.</summary>
    public double RateOf(int chains)
    {
        if (LaneShares.Count == 0)
        {
            return Math.Min(FullRate, ChainRate * chains);
        }

        (int perThread, int remainder) = Math.DivRem(chains, (int)Threads);
        return FullRate * double.Lerp(ShareOf(perThread), ShareOf(perThread + 1), (double)remainder / Threads);
    }

    /// <summary>Mean iterations per second per chain.</summary>
    public double ChainRateOf(int chains) => RateOf(chains) / chains;

    /// <summary>Mean iterations per second of the other chains, while some of all are urgent.</summary>
    public double ChainRateBeside(int urgent, int chains)
    {
        if (chains <= Threads * NarrowLanes)
        {
            return ChainRateOf(chains);
        }

        double wide = (Threads - 1.0) / Threads;
        double inWideThreads = wide * RateOf((int)Math.Min(Lanes, (chains - NarrowLanes) / wide));
        return (inWideThreads + ((NarrowLanes - urgent) * UrgentRate)) / (chains - urgent);
    }

    private double ShareOf(int chains) => chains == 0 ? 0 : LaneShares[Math.Min(chains, LaneShares.Count) - 1];
}
