namespace JobNode.Chaos.Checking;

/// <summary>
/// Upper bounds on lease expiry. A node cannot know the age of an entry that it reads from disk or receives late, so a new leader
/// may restart every lease at its election, unless the log already records the lease as expired.
/// </summary>
internal sealed class LeaseBounds
{
    /// <summary>How many seconds late a lease may expire.</summary>
    public const double Tolerance = 1;

    private readonly (double From, double To)[] _elections;

    /// <summary>The pulls known to be committed, sorted by start time. End is the suffix minimum of their end times.</summary>
    private readonly (double Begin, double End)[] _committed;

    /// <param name="elections">Disjoint intervals that cover every leader change, until the winner has applied the log.</param>
    /// <param name="committed">The pulls that returned results. Each one expired the leases that were due.</param>
    public LeaseBounds(IEnumerable<(double From, double To)> elections, IEnumerable<(double Begin, double End)> committed)
    {
        _committed = [.. committed.Order()];
        for (int i = _committed.Length - 2; i >= 0; i--)
        {
            _committed[i].End = Math.Min(_committed[i].End, _committed[i + 1].End);
        }

        _elections = [.. elections.Order()];
    }

    /// <summary>Returns the time by which a lease has certainly expired.</summary>
    /// <param name="grantedAt">The latest time at which it can have been granted or renewed.</param>
    /// <param name="duration">In seconds; infinite for results pulled without a lease.</param>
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

    /// <summary>
    /// Returns the time by which some pull that started after <paramref name="time"/> was committed, or infinity.
    /// </summary>
    private double NextCommit(double time) =>
        FindFirst(_committed, pull => pull.Begin >= time) is var next && next < _committed.Length
            ? _committed[next].End
            : double.PositiveInfinity;

    /// <summary>Binary search for the first item that satisfies a monotonic predicate.</summary>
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
