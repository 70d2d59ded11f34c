using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>How fast the nodes compute together, if each chain runs where it is fastest.</summary>
internal sealed class ClusterThroughput
{
    private readonly List<double> _rates = [0];

    /// <param name="nodes">The nodes that get work.</param>
    public ClusterThroughput(IReadOnlyCollection<Member> nodes)
    {
        ShortInFlight = nodes.Sum(node => Math.Max(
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

    /// <summary>Iterations of short jobs that the nodes have in hand while enough are waiting.</summary>
    public double ShortInFlight { get; }

    /// <summary>Iterations per second of each of this many chains on a node, on average.</summary>
    public static double ChainRateOf(Member node, int chains) => RateOf(node, chains) / chains;

    /// <summary>Iterations per second of this many chains together.</summary>
    public double RateOf(int chains) => _rates[Math.Clamp(chains, 1, Lanes)];

    /// <summary>Chains first spread over all threads of a node, then over their lanes.</summary>
    private static double RateOf(Member node, int chains)
    {
        if (node.LaneShares.Count == 0)
        {
            return Math.Min(node.FullRate, node.ChainRate * chains);
        }

        (int each, int more) = Math.DivRem(chains, (int)node.Threads);
        return node.FullRate * double.Lerp(ShareOf(each), ShareOf(each + 1), (double)more / node.Threads);

        double ShareOf(int count) => count == 0 ? 0 : node.LaneShares[Math.Min(count, node.LaneShares.Count) - 1];
    }
}
