using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The nodes that are excluded from scheduling.</summary>
internal sealed class Quarantines
{
    /// <summary>The messages are never modified, so a snapshot may share them.</summary>
    private readonly List<Quarantine> _nodes = [];

    /// <summary>The quarantined nodes, oldest first.</summary>
    public IReadOnlyList<Quarantine> All => _nodes;

    public bool Contains(string node) => _nodes.Count > 0 && _nodes.Exists(existing => existing.Node == node);

    /// <returns>False if the node is already quarantined. It then keeps its original reason.</returns>
    public bool Add(Quarantine command, long nowMs)
    {
        if (Contains(command.Node))
        {
            return false;
        }

        if (_nodes.Count == Limits.MaxQuarantined)
        {
            _nodes.RemoveAt(0);
        }

        _nodes.Add(new Quarantine(command) { SinceMs = nowMs });
        return true;
    }

    public bool Release(string node) => _nodes.RemoveAll(existing => existing.Node == node) > 0;

    public void Restore(IEnumerable<Quarantine> nodes) => _nodes.AddRange(nodes);

    public void RewindClock(long timeMs)
    {
        for (int i = 0; i < _nodes.Count; i++)
        {
            _nodes[i] = new Quarantine(_nodes[i]) { SinceMs = Math.Min(_nodes[i].SinceMs, timeMs) };
        }
    }

    public StateHash AddTo(StateHash hash) =>
        _nodes.Aggregate(hash, (sum, node) => sum.Add((ulong)node.SinceMs).AddText(node.Node + node.Reason));
}
