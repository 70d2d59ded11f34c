namespace JobNode.Chaos.Checking;

/// <summary>
/// When leases are over at the latest. A node cannot know how old an entry is that it reads from disk or gets late, so a new
/// leader may count every lease in full again, from when it took office, unless the log says that the lease is over.
/// </summary>
internal sealed class LeaseBounds
{
    /// <summary>How much later than promised a lease may end, in seconds.</summary>
    public const double Tolerance = 1;

    private readonly (double From, double To)[] _elections;

    /// <summary>The pulls that are certainly in the log, by their begin. Each has the earliest end of it and the later
    /// ones.</summary>
    private readonly (double Begin, double End)[] _committed;

    /// <param name="elections">Disjoint periods that contain all changes of leader, until the winner has applied the log.</param>
    /// <param name="committed">The pulls that took results. Each has ended the leases that were over.</param>
    public LeaseBounds(IEnumerable<(double From, double To)> elections, IEnumerable<(double Begin, double End)> committed)
    {
        _committed = [.. committed.Order()];
        for (int i = _committed.Length - 2; i >= 0; i--)
        {
            _committed[i].End = Math.Min(_committed[i].End, _committed[i + 1].End);
        }

        _elections = [.. elections.Order()];
    }

    /// <summary>Returns when a lease is certainly over.</summary>
    /// <param name="grantedAt">When it was granted or renewed at the latest.</param>
    /// <param name="duration">Infinite for results that were taken for good.</param>
    public double ExpiredBy(double grantedAt, double duration)
    {
        double end = grantedAt + duration + Tolerance;
        if (double.IsInfinity(end))
        {
            return end;
        }

        for (int i = FindFirst(_elections, election => election.To >= grantedAt);
            i < _elections.Length && _elections[i].From <= NextCommit(end);
            i++)
        {
            end = Math.Max(end, _elections[i].To + duration + Tolerance);
        }

        return end;
    }

    /// <summary>Returns by when a pull that began after this time was in the log; infinite if none is known.</summary>
    private double NextCommit(double time) => FindFirst(_committed, pull => pull.Begin >= time) is var next && next < _committed.Length
        ? _committed[next].End
        : double.PositiveInfinity;

    /// <summary>A binary search for the first item with a property that all later ones have, too.</summary>
    private static int FindFirst<T>(T[] items, Func<T, bool> predicate)
    {
        int first = 0;
        for (int end = items.Length; first < end;)
        {
            int middle = (first + end) / 2;
            (first, end) = predicate(items[middle]) ? (first, middle) : (middle + 1, end);
        }

        return first;
    }
}
