using JobNode.Hashing;
using JobNode.Protocol;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>
/// The cluster's throughput for one function, by the number of chains, assuming that each is placed where it runs fastest.
/// </summary>
internal sealed class ClusterThroughput
{
    private readonly List<double> _rates = [0];
    private readonly double _threads;

    /// <param name="members">The nodes that accept jobs.</param>
    /// <param name="function">The function that has the nodes to itself.</param>
    public ClusterThroughput(IReadOnlyCollection<Member> members, HashFunction function)
    {
        NodeSpeed[] nodes = [.. members.Select(member => NodeSpeed.Of(member, function)).Where(node => node.Lanes > 0)];
        Function = function;
        _threads = nodes.Sum(node => node.Threads);
        ShortPrefetch = nodes.Sum(node => node.ShortPrefetch);
        var free = new PriorityQueue<(NodeSpeed Node, int Chains), double>(
            nodes.Select(node => ((node, 0), -node.ChainRateOf(1))));
        while (free.TryDequeue(out (NodeSpeed Node, int Chains) next, out _))
        {
            (NodeSpeed node, int chains) = next;
            _rates.Add(_rates[^1] + node.RateOf(chains + 1) - node.RateOf(chains));
            if (chains + 1 < node.Lanes)
            {
                free.Enqueue((node, chains + 1), -node.ChainRateOf(chains + 2));
            }
        }
    }

    public HashFunction Function { get; }

    public int Lanes => _rates.Count - 1;

    /// <summary>Iterations per second with all lanes busy.</summary>
    public double FullRate => _rates[^1];

    /// <summary>The total prefetch window of all nodes for short jobs, in iterations.</summary>
    public double ShortPrefetch { get; }

    /// <summary>Total iterations per second for the given number of chains.</summary>
    public double RateOf(int chains) => _rates[Math.Clamp(chains, 1, Lanes)];

    /// <summary>
    /// The fraction of their speed that chains keep if some are computed twice. The checks run in full lanes, on idle threads
    /// first, and then slow all chains alike.
    /// </summary>
    /// <param name="chains">The running chains.</param>
    /// <param name="recheckedRate">The iterations per second that the rechecked ones would do without their checks.</param>
    public double SpeedBesideChecks(int chains, double recheckedRate) =>
        Math.Min(1, 1 / (Math.Min(1, chains / _threads) + (recheckedRate / FullRate)));
}
