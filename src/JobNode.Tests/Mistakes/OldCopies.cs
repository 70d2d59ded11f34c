namespace JobNode.Tests.Mistakes;

/// <summary>The copies that the operator has made of the current cluster's directories.</summary>
internal sealed class OldCopies(Site site)
{
    /// <summary>Copies of all directories, each from a moment when the cluster was healthy.</summary>
    public List<Dictionary<Node, DiskImage>> Sets { get; } = [];

    /// <summary>The first node's directory from when it ran alone; null if the cluster has not grown.</summary>
    public DiskImage? BeforeGrowth { get; private set; }

    public void Take() => Sets.Add(site.Nodes.ToDictionary(node => node, node => DiskImage.Read(node.Data)));

    public void TakeBeforeGrowth() => BeforeGrowth = site.Nodes.Length > 1 ? DiskImage.Read(site.Nodes[0].Data) : null;

    /// <summary>After a recovery or a restore, they would be those of another cluster.</summary>
    public void Discard()
    {
        Sets.Clear();
        BeforeGrowth = null;
    }
}
