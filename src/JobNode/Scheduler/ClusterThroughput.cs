using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>
/// The cluster's throughput as a function of the number of chains, assuming that perThread is placed where it runs fastest.
/// </summary>
internal sealed class ClusterThroughput
{
    private readonly List<double> _rates = [0];

    /// <param name="nodes">The nodes that accept jobs.</param>
    public ClusterThroughput(IReadOnlyCollection<Member> nodes)
    {
        ShortPrefetch = nodes.Sum(node => Math.Max(
            node.FullRate * SchedulingPolicy.ShortPrefetchSeconds, SchedulingPolicy.MinShortIterationsPerLane * node.Lanes));
        var free = new PriorityQueue<(Member Node, int Chains), double>(
            nodes.Where(node => node.Lanes > 0).Select(node => ((node, 0), -ChainRateOf(node, 1))));
        while (free.TryDequeue(out (Member Node, int Chains) next, out _))
        {
            (Member node, int chains) = next;
            _rates.Add(_rates[^1] + RateOf(node, chains + 1) - RateOf(node, chains));
            if (chains + 1 < node.Lanes)
            {
                free.Enqueue((node, chains + 1), -ChainRateOf(node, chains + 2));
            }
        }
    }

    public int Lanes => _rates.Count - 1;

    /// <summary>The total prefetch window of all nodes for short jobs, in iterations.</summary>
    public double ShortPrefetch { get; }

    /// <summary>Mean iterations per second per chain when a node runs the given number of chains.</summary>
    public static double ChainRateOf(Member node, int chains) => RateOf(node, chains) / chains;

    /// <summary>Total iterations per second for the given number of chains.</summary>
    public double RateOf(int chains) => _rates[Math.Clamp(chains, 1, Lanes)];

    /// <summary>A node spreads chains over all of its threads before it fills their lanes.</summary>
    private static double RateOf(Member node, int chains)
    {
        if (node.LaneShares.Count == 0)
        {
            return Math.Min(node.FullRate, node.ChainRate * chains);
        }

        (int perThread, int remainder) = Math.DivRem(chains, (int)node.Threads);
        return node.FullRate * double.Lerp(ShareOf(perThread), ShareOf(perThread + 1), (double)remainder / node.Threads);

        double ShareOf(int count) => count == 0 ? 0 : node.LaneShares[Math.Min(count, node.LaneShares.Count) - 1];
    }
}
