namespace JobNode.Chaos.Checking;

/// <summary>Free results by their places in the queue. A Fenwick tree, in which each node has the one that is free the longest
/// among some neighbours.</summary>
internal sealed class FreeByPlace(int places)
{
    private readonly FreeTime?[] _nodes = new FreeTime?[places + 1];

    public void Add(int place, FreeTime time)
    {
        for (int node = place + 1; node < _nodes.Length; node += node & -node)
        {
            _nodes[node] = Longer(_nodes[node], time);
        }
    }

    /// <summary>Returns the one of the first results that is free the longest, or null if there is none.</summary>
    public FreeTime? FindLast(int count)
    {
        FreeTime? found = null;
        for (int node = count; node > 0; node -= node & -node)
        {
            found = _nodes[node] is { } time ? Longer(found, time) : found;
        }

        return found;
    }

    private static FreeTime Longer(FreeTime? one, FreeTime other) => one?.To >= other.To ? one.Value : other;
}
