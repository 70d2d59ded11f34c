namespace JobNode.Scheduler.Eta;

/// <summary>The simulated state of one client's jobs of one rank. Its short and long jobs run concurrently.</summary>
internal sealed class ClientShare
{
    /// <summary>Relative tolerance: the largest iteration counts exceed the precision of a double.</summary>
    private const double Tolerance = 1e-12;

    /// <summary>Absolute tolerance: <see cref="Lanes"/> is found by bisection.</summary>
    private const double LanesTolerance = 1e-6;

    private readonly Queue<JobGroup> _short;
    private readonly Queue<JobGroup> _long;

    /// <summary>Keyed by the value of <see cref="_clock"/> at which they finish.</summary>
    private readonly PriorityQueue<JobGroup, double> _running = new();

    /// <summary>Virtual time: the iterations that each of this client's lanes has done since the start.</summary>
    private double _clock;
    private double _shortLeft;

    public ClientShare(int rank, IEnumerable<JobGroup> groups)
    {
        Rank = rank;
        JobGroup[] inOrder =
        [
            .. groups.OrderBy(group => (-group.Priority, group.IsOverdue ? 0 : group.Left, group.FirstSequence)),
        ];
        _short = new(inOrder.Where(group => group.IsShort));
        _long = new(inOrder.Where(group => !group.IsShort));
        BeginShort(0);
    }

    public int Rank { get; }

    public int LongCount => _long.Count + _running.Count;

    /// <summary>Iterations of the next short job; 0 if there is none.</summary>
    public double ShortLength => _short.TryPeek(out JobGroup? next) ? next.Left : 0;

    /// <summary>The number of lanes that its long jobs share. May be fractional.</summary>
    public double Lanes { get; set; }

    /// <summary>Iterations of its short jobs that are assigned to workers.</summary>
    public double ShortInFlight { get; set; }

    /// <summary>Iterations per second of its short jobs.</summary>
    public double ShortRate { get; set; }

    /// <summary>Iterations per second of each of its running long jobs.</summary>
    public double LongRate { get; set; }

    public bool IsServed => Lanes > LanesTolerance || ShortInFlight >= 1;

    public double SecondsToNext => Math.Min(
        _short.Count > 0 ? _shortLeft / ShortRate : double.PositiveInfinity,
        _running.TryPeek(out _, out double end) ? Math.Max(0, end - _clock) / LongRate : double.PositiveInfinity);

    /// <summary>Starts long jobs until the client's lanes are full.</summary>
    /// <param name="now">Seconds since the start.</param>
    /// <returns>The number of running long jobs.</returns>
    public int FillLanes(double now)
    {
        while (_running.Count < Lanes - LanesTolerance && _long.TryDequeue(out JobGroup? group))
        {
            group.Begin(now);
            _running.Enqueue(group, _clock + (group.Left * group.Jobs * group.Slowdown));
        }

        return _running.Count;
    }

    /// <summary>Advances the simulated time.</summary>
    /// <param name="seconds">At most <see cref="SecondsToNext"/>.</param>
    /// <param name="now">Seconds since the start.</param>
    /// <returns>True if the client's demand has dropped below its share, so that shares must be reallocated.</returns>
    public bool Advance(double seconds, double now)
    {
        bool needsLess = false;
        _shortLeft -= seconds * ShortRate;
        if (_short.Count > 0 && _shortLeft <= 1)
        {
            _short.Dequeue().Finish(now);
            BeginShort(now);
            needsLess |= _short.Count == 0;
        }

        _clock += seconds * LongRate;
        while (_running.TryPeek(out JobGroup? group, out double end) && end <= _clock + 1 + (end * Tolerance))
        {
            _running.Dequeue();
            group.Finish(now);
            needsLess |= LongCount < Lanes;
        }

        (Lanes, ShortInFlight) = (Math.Min(Lanes, LongCount), _short.Count == 0 ? 0 : ShortInFlight);
        return needsLess;
    }

    private void BeginShort(double now)
    {
        if (_short.TryPeek(out JobGroup? next))
        {
            next.Begin(now);
            _shortLeft = next.Left * next.Jobs;
        }
    }
}
