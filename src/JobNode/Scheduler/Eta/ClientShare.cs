namespace JobNode.Scheduler.Eta;

/// <summary>In a forecast: the jobs of a client that have the same rank. Short and long ones are served side by side.</summary>
internal sealed class ClientShare
{
    /// <summary>The longest jobs have more iterations than a double has digits.</summary>
    private const double Rounding = 1e-12;

    /// <summary><see cref="Lanes"/> comes from a bisection.</summary>
    private const double LanesRounding = 1e-6;

    private readonly Queue<JobGroup> _short;
    private readonly Queue<JobGroup> _long;

    /// <summary>By the value of <see cref="_clock"/> at which they end.</summary>
    private readonly PriorityQueue<JobGroup, double> _running = new();

    /// <summary>Iterations that each lane of this client has done since the start.</summary>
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

    /// <summary>Iterations of its next short job; 0 if there is none.</summary>
    public double ShortLength => _short.TryPeek(out JobGroup? next) ? next.Left : 0;

    /// <summary>The lanes that its long jobs share. It may be a part of one.</summary>
    public double Lanes { get; set; }

    /// <summary>Iterations of its short jobs that workers have in hand.</summary>
    public double ShortInFlight { get; set; }

    /// <summary>Iterations per second of its short jobs.</summary>
    public double ShortRate { get; set; }

    /// <summary>Iterations per second of each of its running long jobs.</summary>
    public double LongRate { get; set; }

    public double SecondsToNext => Math.Min(
        _short.Count > 0 ? _shortLeft / ShortRate : double.PositiveInfinity,
        _running.TryPeek(out _, out double end) ? Math.Max(0, end - _clock) / LongRate : double.PositiveInfinity);

    /// <summary>Lets as many long jobs run as it has lanes for.</summary>
    /// <param name="now">Seconds since the start.</param>
    /// <returns>How many run.</returns>
    public int Run(double now)
    {
        while (_running.Count < Lanes - LanesRounding && _long.TryDequeue(out JobGroup? group))
        {
            group.Begin(now);
            _running.Enqueue(group, _clock + (group.Left * group.Jobs * group.Slowdown));
        }

        return _running.Count;
    }

    /// <summary>Advances its jobs.</summary>
    /// <param name="seconds">At most <see cref="SecondsToNext"/>.</param>
    /// <param name="now">Seconds since the start.</param>
    /// <returns>Whether it needs less than its share from now on.</returns>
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
        while (_running.TryPeek(out JobGroup? group, out double end) && end <= _clock + 1 + (end * Rounding))
        {
            _running.Dequeue();
            group.Finish(now);
            needsLess |= LongCount < Lanes;
        }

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
