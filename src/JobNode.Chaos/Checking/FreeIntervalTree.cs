namespace JobNode.Chaos.Checking;

/// <summary>Free results by their places in the queue. A Fenwick tree, in which each node has the one that is free the longest
/// among some neighbours.</summary>
internal sealed class FreeIntervalTree(int size)
{
    private readonly FreeInterval?[] _nodes = new FreeInterval?[size + 1];

    public void Add(int index, FreeInterval interval)
    {
        for (int node = index + 1; node < _nodes.Length; node += node & -node)
        {
            _nodes[node] = Max(_nodes[node], interval);
        }
    }

    /// <summary>Returns the one of the first results that is free the longest, or null if there is none.</summary>
    public FreeInterval? PrefixMax(int count)
    {
        FreeInterval? found = null;
        for (int node = count; node > 0; node -= node & -node)
        {
            found = _nodes[node] is { } interval ? Max(found, interval) : found;
        }

        return found;
    }

    private static FreeInterval Max(FreeInterval? left, FreeInterval right) => left?.To >= right.To ? left.Value : right;
}
