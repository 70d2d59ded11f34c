using JobNode.Runner;

namespace JobNode.Bench.Fleet;

/// <summary>
/// A worker's jobs, which take as long as on real cores, but are not hashed. A job that finds every lane taken waits, where a
/// real runner would share a lane. Times are in seconds.
/// </summary>
/// <param name="lanes">The worker's lanes.</param>
/// <param name="laneRate">Iterations per second in one lane.</param>
/// <param name="clock">Returns the current time.</param>
internal sealed class TimedJobs(int lanes, double laneRate, Func<double> clock) : HeldJobs(_ => lanes)
{
    /// <summary>Dropped chains are removed lazily, on dequeue.</summary>
    private readonly Queue<Chain> _waiting = new();

    /// <summary>By the time at which they end.</summary>
    private readonly PriorityQueue<Chain, double> _running = new();

    /// <summary>The time up to which <see cref="BusySeconds"/> is counted.</summary>
    private double _now = clock();

    public int LanesBusy => _running.Count;

    /// <summary>The total over all lanes.</summary>
    public double BusySeconds { get; private set; }

    public long Finished { get; private set; }

    /// <summary>Finishes the chains that are due. Each lane continues from the exact end, however late this call comes.</summary>
    public void Advance()
    {
        lock (Gate)
        {
            CatchUp();
        }
    }

    /// <summary>Brings the progress of the running chains up to date, for a heartbeat.</summary>
    public void PublishProgress()
    {
        lock (Gate)
        {
            foreach ((Chain chain, double end) in _running.UnorderedItems)
            {
                SetProgress(chain, end);
                chain.Publish();
            }
        }
    }

    public override void SetShares(IReadOnlyList<double> shares)
    {
        // There is only one function.
    }

    protected override void Start(Chain chain) => _waiting.Enqueue(chain);

    protected override void Stop(Chain chain)
    {
        if (_running.Remove(chain, out _, out double end))
        {
            SetProgress(chain, end);
        }

        ReportDropped(chain);
    }

    protected override void WakeIdle() => CatchUp();

    private void CatchUp()
    {
        double now = clock();
        while (_running.TryPeek(out Chain? chain, out double end) && end <= now)
        {
            CountUntil(end);
            _running.Dequeue();
            chain.Done = chain.Iterations;
            Finished++;
            ReportFinished(chain);
            FillLanes();
        }

        CountUntil(now);
        FillLanes();
    }

    private void CountUntil(double time)
    {
        BusySeconds += _running.Count * (time - _now);
        _now = time;
    }

    private void FillLanes()
    {
        while (_running.Count < lanes && _waiting.TryDequeue(out Chain? chain))
        {
            if (!chain.IsDropped)
            {
                _running.Enqueue(chain, _now + (chain.Left / laneRate));
            }
        }
    }

    private void SetProgress(Chain chain, double end) =>
        chain.Done = chain.Iterations - Math.Clamp((ulong)((end - _now) * laneRate), 1, chain.Left);
}
