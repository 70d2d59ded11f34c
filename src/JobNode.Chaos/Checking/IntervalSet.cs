namespace JobNode.Chaos.Checking;

/// <summary>An immutable set of possibly overlapping intervals.</summary>
internal sealed class IntervalSet
{
    private readonly (double From, double To)[] _intervals;

    /// <summary>Prefix maxima: <c>_maxEnds[i] = max(_intervals[0..i].To)</c>, inclusive.</summary>
    private readonly double[] _maxEnds;

    public IntervalSet(IEnumerable<(double From, double To)> intervals)
    {
        _intervals = [.. intervals.OrderBy(interval => interval.From)];
        _maxEnds = [.. _intervals.Select(interval => interval.To)];
        for (int i = 1; i < _maxEnds.Length; i++)
        {
            _maxEnds[i] = Math.Max(_maxEnds[i], _maxEnds[i - 1]);
        }
    }

    /// <summary>Whether any interval in the set overlaps [from, to].</summary>
    public bool Overlaps(double from, double to)
    {
        int first = 0;
        for (int end = _intervals.Length; first < end;)
        {
            int middle = (first + end) / 2;
            (first, end) = _intervals[middle].From <= to ? (middle + 1, end) : (first, middle);
        }

        return first > 0 && _maxEnds[first - 1] >= from;
    }
}
