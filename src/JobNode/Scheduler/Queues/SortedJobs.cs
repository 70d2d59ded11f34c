using JobNode.Jobs;

namespace JobNode.Scheduler.Queues;

/// <summary>
/// Jobs in the order of their <see cref="DispatchedJob.ReadyKey"/>. Most are added in that order, and go to the end of a list in
/// constant time. Only the others need a tree.
/// </summary>
internal sealed class SortedJobs
{
    private static readonly Comparer<DispatchedJob> _order = Comparer<DispatchedJob>.Create(Compare);

    private readonly LinkedList<DispatchedJob> _list = new();
    private readonly SortedSet<DispatchedJob> _tree = new(_order);

    public int Count => _list.Count + _tree.Count;

    /// <summary>The iterations that the jobs had left when they were added.</summary>
    public UInt128 Iterations { get; private set; }

    public DispatchedJob? First => Earlier(_list.First?.Value, _tree.Min);

    /// <summary>Returns the job that runs first, or null if both are.</summary>
    public static DispatchedJob? Earlier(DispatchedJob? one, DispatchedJob? other) =>
        other is not null && (one is null || Compare(other, one) < 0) ? other : one;

    /// <summary>Returns the job that runs last, or null if both are.</summary>
    public static DispatchedJob? Later(DispatchedJob? one, DispatchedJob? other) =>
        other is not null && (one is null || Compare(other, one) > 0) ? other : one;

    public DispatchedJob? FindLast(Func<DispatchedJob, bool> isMatch)
    {
        LinkedListNode<DispatchedJob>? node = _list.Last;
        while (node is not null && !isMatch(node.Value))
        {
            node = node.Previous;
        }

        DispatchedJob? other = _tree.Max;
        if (other is not null && !isMatch(other))
        {
            other = _tree.Reverse().FirstOrDefault(isMatch);
        }

        return Later(node?.Value, other);
    }

    public void Add(DispatchedJob job)
    {
        Iterations += job.ReadyKey.Left;
        if (_list.Last is not { } last || Compare(last.Value, job) < 0)
        {
            job.ReadyNode = _list.AddLast(job);
            return;
        }

        bool isNew = _tree.Add(job);
        Invariant.That(isNew, "ready jobs have distinct keys");
    }

    public void Remove(DispatchedJob job)
    {
        Iterations -= job.ReadyKey.Left;
        if (job.ReadyNode is { } node)
        {
            _list.Remove(node);
            job.ReadyNode = null;
        }
        else
        {
            _tree.Remove(job);
        }
    }

    private static int Compare(DispatchedJob one, DispatchedJob other) => one.ReadyKey.CompareTo(other.ReadyKey);
}
