namespace JobNode.Scheduler.Eta;

/// <summary>
/// Simulates lanes that clients share by rank, and within a rank by max-min fairness. A client with at most its share of jobs is
/// satisfied: each has a lane. The others are limited: each runs ⌈share⌉ jobs, at share / ⌈share⌉ of a lane's speed.
/// </summary>
/// <remarks>
/// So there are only two speeds, each with one virtual clock, and no step visits all clients. Without arrivals the share only
/// grows, so a client becomes satisfied once, and n groups take O(n log n). A limited client pays for the checks of its
/// jobs out of its share, so they take twice as long. The checks of a satisfied one slow all lanes (<see cref="Rechecked"/>).
/// </remarks>
internal sealed class SharedLanes
{
    private readonly int _lanes;
    private readonly Func<double, double> _slowdownAt;

    /// <summary>The clients of the ranks that have no lane yet, highest first.</summary>
    private readonly Queue<HashSet<ClientGroups>> _ranks;

    /// <summary>The running groups of satisfied and of limited clients, keyed by the clock's value when they finish.</summary>
    private readonly PriorityQueue<JobGroup, double> _fast = new();
    private readonly PriorityQueue<(ClientGroups Client, int Index), double> _slow = new();

    /// <summary>The iterations that a group of either speed has done since the start.</summary>
    private (double Fast, double Slow) _clock;
    private HashSet<ClientGroups> _limited = [];

    /// <summary>The rounded <see cref="Share"/> with which the limited clients were last served.</summary>
    private (int Floor, int Ceiling) _served;
    private (int Groups, double JobsPerIteration) _running;

    /// <param name="lanes">The number of lanes.</param>
    /// <param name="groups">The jobs.</param>
    /// <param name="slowdownAt">The slowdown of a group that has no lane yet, by the time at which it gets one.</param>
    public SharedLanes(int lanes, IEnumerable<JobGroup> groups, Func<double, double> slowdownAt)
    {
        _lanes = lanes;
        _slowdownAt = slowdownAt;
        _ranks = new(groups.GroupBy(group => group.Rank).OrderByDescending(rank => rank.Key)
            .Select(rank => rank.GroupBy(group => group.ClientNumber).Select(jobs => new ClientGroups(jobs)).ToHashSet()));
        Rebalance(now: 0);
    }

    /// <summary>The number of lanes in use.</summary>
    public int Busy => _limited.Count > 0 ? _lanes : _fast.Count;

    /// <summary>The lanes of satisfied clients whose jobs are computed twice.</summary>
    public int Rechecked { get; private set; }

    /// <summary>The harmonic mean of the running jobs' iterations.</summary>
    public double JobLength => _running.Groups / _running.JobsPerIteration;

    /// <summary>The iterations that a lane does until the next group finishes; infinite if there is none.</summary>
    public double UntilNext => Math.Max(0, Math.Min(UntilFast, UntilSlow));

    /// <summary>How often a client was visited, which tests read.</summary>
    public long Visits { get; private set; }

    /// <summary>The lanes of each limited client.</summary>
    private double Share => (double)(_lanes - _fast.Count) / Math.Max(1, _limited.Count);

    private double SlowSpeed => Share / Math.Max(1, _served.Ceiling);

    private double UntilFast => _fast.TryPeek(out _, out double end) ? end - _clock.Fast : double.PositiveInfinity;

    private double UntilSlow => _slow.TryPeek(out _, out double end) ? (end - _clock.Slow) / SlowSpeed : double.PositiveInfinity;

    /// <param name="iterations">The iterations of each lane; at most <see cref="UntilNext"/>.</param>
    public void Advance(double iterations) => _clock = (_clock.Fast + iterations, _clock.Slow + (iterations * SlowSpeed));

    /// <summary>Finishes the group that is due, and gives its lane to the next.</summary>
    /// <param name="now">Seconds since the start.</param>
    public void FinishNext(double now)
    {
        if (UntilFast <= UntilSlow)
        {
            JobGroup group = _fast.Dequeue();
            Rechecked -= group.Passes - 1;
            Finish(group, now);
        }
        else
        {
            (ClientGroups client, int index) = _slow.Dequeue();
            Finish(client.Groups[index], now);
            client.Ends[index] = double.NaN;
            client.Finished++;
            Serve(client, now);
        }

        Rebalance(now);
    }

    private void Rebalance(double now)
    {
        while (_limited.Count > 0 || _ranks.Count > 0)
        {
            if (_limited.Count == 0)
            {
                _limited = _ranks.Dequeue();
                _served = (-1, -1);
            }

            (int, int) share = ((int)Share, (int)Math.Ceiling(Share));
            if (share == _served)
            {
                break;
            }

            _served = share;
            foreach (ClientGroups client in _limited.ToArray())
            {
                Serve(client, now);
            }
        }

        // The groups of a client that has become satisfied are removed lazily.
        while (_slow.TryPeek(out (ClientGroups Client, int) next, out _) && !_limited.Contains(next.Client))
        {
            _slow.Dequeue();
        }
    }

    /// <summary>Starts as many groups of a limited client as its share allows. If that is all, they get a lane each.</summary>
    private void Serve(ClientGroups client, double now)
    {
        Visits++;
        for (; client.Started < Math.Min(client.Groups.Length, client.Finished + _served.Ceiling); client.Started++)
        {
            JobGroup group = client.Groups[client.Started];
            group.Begin(now);
            Count(group, 1);
            double work = group.Left * group.Jobs * group.Passes;
            client.Ends[client.Started] = _clock.Slow + (work * (group.Slowdown ?? _slowdownAt(now)));
            _slow.Enqueue((client, client.Started), client.Ends[client.Started]);
        }

        if (client.Groups.Length - client.Finished <= _served.Floor)
        {
            _limited.Remove(client);
            foreach ((JobGroup group, double end) in client.Groups.Zip(client.Ends).Where(each => !double.IsNaN(each.Second)))
            {
                _fast.Enqueue(group, ((end - _clock.Slow) / group.Passes) + _clock.Fast);
                Rechecked += group.Passes - 1;
            }
        }
    }

    private void Finish(JobGroup group, double now)
    {
        group.Finish(now);
        Count(group, -1);
    }

    private void Count(JobGroup group, int delta) =>
        _running = (_running.Groups + delta, _running.JobsPerIteration + (delta / Math.Max(1, group.Left)));

    /// <summary>A client's jobs of one rank.</summary>
    private sealed class ClientGroups
    {
        public ClientGroups(IEnumerable<JobGroup> groups)
        {
            Groups = [.. groups.OrderBy(group => (-group.Priority, !group.IsOverdue, group.Left, group.FirstSequence))];
            Ends = new double[Groups.Length];
        }

        /// <summary>The groups, in the order in which they start.</summary>
        public JobGroup[] Groups { get; }

        /// <summary>For each started group, its end by the slow clock; NaN once it has finished.</summary>
        public double[] Ends { get; }

        public int Started { get; set; }

        public int Finished { get; set; }
    }
}
