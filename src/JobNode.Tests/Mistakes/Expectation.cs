namespace JobNode.Tests.Mistakes;

/// <summary>What must hold after a mistake. A node that is not named here may either serve all jobs or refuse.</summary>
/// <param name="Victims">The nodes on which the mistake was made. The others still have all jobs on their disks.</param>
/// <param name="Kept">The names of the jobs that the operator has not destroyed. Some node must keep each of them.</param>
internal sealed record Expectation(Node[] Victims, HashSet<string> Kept)
{
    public Node[] MustServe { get; init; } = [];

    /// <summary>These have lost their files. They must stay up and refuse, and their memory counts as a copy.</summary>
    public Node[] MustHalt { get; init; } = [];

    /// <summary>How each node may refuse.</summary>
    public Func<Node, Symptom> SymptomOf { get; init; } = _ => Symptom.None;

    /// <summary>These must exit, and leave their data like this.</summary>
    public Dictionary<Node, DiskImage> Newer { get; init; } = [];

    /// <summary>The names of the jobs whose loss no node can detect. Only a backup brings them back.</summary>
    public HashSet<string> Excused { get; init; } = [];

    /// <summary>Reverts the mistake while the victims are stopped. Null if that could itself lose something.</summary>
    public Action? Undo { get; init; }
}
