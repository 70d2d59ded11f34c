namespace JobNode.Chaos.Checking;

/// <summary>
/// A Fenwick tree over free intervals, indexed by completion order. Each node holds the interval in its range that ends last.
/// </summary>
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

    /// <summary>Returns the interval that ends last among the first <paramref name="count"/> indexes, or null.</summary>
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
