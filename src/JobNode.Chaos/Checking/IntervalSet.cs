namespace JobNode.Chaos.Checking;

/// <summary>A set of periods, which may overlap.</summary>
internal sealed class IntervalSet
{
    private readonly (double From, double To)[] _intervals;

    /// <summary>The latest end of each period and those before it.</summary>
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

    /// <summary>Whether one of them overlaps with this one.</summary>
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
