using JobNode.Api;

namespace JobNode.Cli.Http;

/// <summary>The nodes that a command knows, in the order in which it tries them.</summary>
/// <param name="seed">The node of <c>--node</c>, which is never forgotten.</param>
internal sealed class FailoverList(Uri seed)
{
    /// <summary>Copy-on-write, because requests run concurrently.</summary>
    private IReadOnlyList<Uri> _nodes = [seed];

    /// <summary>The target of the next request.</summary>
    public Uri Current => _nodes[0];

    public int Count => _nodes.Count;

    /// <summary>Adopts the nodes in a status. The node that reported it stays first.</summary>
    public void Update(Uri reporter, ClusterStatus status)
    {
        // A new leader may not know every address yet, so keep the old ones until it does.
        bool isComplete = status.Nodes.All(node => node.ApiAddress is not null);
        _nodes =
        [
            .. status.Nodes
                .Select(node => node.ApiAddress is { } address ? NodeAddress.Parse(address, reporter.Scheme) : null)
                .OfType<Uri>()
                .Concat(isComplete ? [] : _nodes)
                .Prepend(seed)
                .Prepend(reporter)
                .Distinct(),
        ];
    }

    /// <summary>Moves a failed node to the end of the list, unless a concurrent request already has.</summary>
    public void FailOver(Uri failed)
    {
        IReadOnlyList<Uri> nodes = _nodes;
        if (nodes[0] == failed)
        {
            _nodes = [.. nodes.Skip(1), failed];
        }
    }
}
