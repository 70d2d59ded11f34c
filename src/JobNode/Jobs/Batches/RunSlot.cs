namespace JobNode.Jobs.Batches;

/// <summary>The place of a run in the table of <see cref="Runs"/>. It differs between nodes. The default is no run.</summary>
internal readonly record struct RunSlot
{
    private readonly int _indexPlusOne;

    public RunSlot(int index) => _indexPlusOne = index + 1;

    public static RunSlot None => default;

    public bool Exists => _indexPlusOne > 0;

    public int Index => _indexPlusOne - 1;
}
