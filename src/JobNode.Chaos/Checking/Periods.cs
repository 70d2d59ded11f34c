namespace JobNode.Chaos.Checking;

/// <summary>A set of periods, which may overlap.</summary>
internal sealed class Periods
{
    private readonly (double From, double To)[] _all;

    /// <summary>The latest end of each period and those before it.</summary>
    private readonly double[] _ends;

    public Periods(IEnumerable<(double From, double To)> periods)
    {
        _all = [.. periods.OrderBy(period => period.From)];
        _ends = [.. _all.Select(period => period.To)];
        for (int i = 1; i < _ends.Length; i++)
        {
            _ends[i] = Math.Max(_ends[i], _ends[i - 1]);
        }
    }

    /// <summary>Whether one of them overlaps with this one.</summary>
    public bool Overlap(double from, double to)
    {
        int first = 0;
        for (int end = _all.Length; first < end;)
        {
            int middle = (first + end) / 2;
            (first, end) = _all[middle].From <= to ? (middle + 1, end) : (first, middle);
        }

        return first > 0 && _ends[first - 1] >= from;
    }
}
