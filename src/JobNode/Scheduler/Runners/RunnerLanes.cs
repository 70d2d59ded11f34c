using JobNode.Hashing;
using JobNode.Scheduler.Queues;

namespace JobNode.Scheduler.Runners;

/// <summary>
/// A runner's capacity for one function. A kernel computes a single function, so the runner holds a full set of lanes for each,
/// and its threads alternate between them (<see cref="FunctionShares"/>).
/// </summary>
internal sealed class RunnerLanes(RunnerState runner, HashFunction function)
{
    private readonly List<DispatchedJob> _shortJobs = [];

    /// <summary>Progress is ignored: it hardly matters within the prefetch window.</summary>
    private double _shortIterations;

    public RunnerState Runner => runner;

    public NodeSpeed Speed { get; private set; }

    public LaneKind Kind { get; private set; } = LaneKind.Fast;

    /// <summary>Whether the lanes are slow or start jobs late, and so get only <see cref="ShortJobOverflow"/>.</summary>
    public bool TakesOnlyOverflow { get; set; }

    public Lookahead Lookahead => field ??= new Lookahead(this);

    public IReadOnlyCollection<DispatchedJob> ShortJobs => _shortJobs;

    public IReadOnlyCollection<DispatchedJob> LongJobs => Lookahead.Jobs;

    public int JobCount => Lookahead.Count + _shortJobs.Count;

    /// <summary>The fraction of the CPU time that the other functions leave. Each of their jobs can take one thread.</summary>
    public double CpuShare =>
        Math.Max(runner.ShareOf(function), 1 - ((double)(runner.JobCount - JobCount) / Math.Max(1, Speed.Threads)));

    /// <summary>
    /// Long jobs and other functions keep the lanes for a whole <see cref="SchedulingPolicy.LaneSlice"/>, while the turn of these
    /// short jobs ends with their window. The limit would cut their share, so it applies only while they are alone.
    /// </summary>
    private bool IsAtLocalLimit => runner is { IsLocal: true, Pacing.IsBatching: false }
        && _shortJobs.Count >= SchedulingPolicy.MaxPrefetchedLocally + (SchedulingPolicy.JobsPerLane * Speed.Lanes)
        && _shortJobs.Count == runner.JobCount;

    public void UpdateSpeed() => Speed = NodeSpeed.Of(runner.Member, function);

    public void ChangeKind(LaneKind kind)
    {
        Lookahead.MoveClaims(Kind, kind);
        Kind = kind;
        foreach (DispatchedJob job in LongJobs)
        {
            job.Resort();
        }
    }

    /// <summary>Estimates when the leader would have the result of a short job, if it assigned the job now.</summary>
    public double SecondsToFinishShort(DispatchedJob job)
    {
        double chains = Lookahead.Started + Math.Min(_shortJobs.Count + 1, Speed.Lanes);
        double rate = Speed.LaneRate * CpuShare * Math.Min(1, Speed.Lanes / chains);
        double queued = _shortJobs.Count < Speed.Lanes ? 0 : _shortIterations / Speed.Lanes;
        return ((queued + job.Left) / rate) + (2 * runner.Member.TurnSeconds) + runner.Pacing.LookaheadSeconds;
    }

    public bool HasRoom(bool isShort) => double.IsFinite(Load(isShort));

    /// <summary>
    /// Ranks equally fast runners for the next job; the lowest load wins. [0, 1): a thread is idle. [1, 2): a lane is free. [2,
    /// 3): the prefetch window has room, or a lane is unclaimed. Infinity: full. For a short job, the leader's own runner
    /// returns -1 if it is idle.
    /// </summary>
    public double Load(bool isShort)
    {
        NodeSpeed speed = Speed;
        int allJobs = runner.JobCount;

        // A flood of tiny jobs can keep a runner at its limit, which must not block its lanes for long ones.
        long maxJobs = runner.MaxJobs + (isShort ? 0 : Math.Min(speed.Lanes, runner.MaxJobs / 2));
        if (!runner.AcceptsJobs || speed.Lanes == 0 || allJobs + runner.Unacked >= maxJobs || (isShort && IsAtLocalLimit))
        {
            return double.PositiveInfinity;
        }

        // Jobs of other functions occupy threads, but not these lanes.
        int jobs = Lookahead.Count + (isShort ? _shortJobs.Count : 0);
        int busy = jobs + allJobs - JobCount;
        if (busy < speed.Threads)
        {
            bool isIdleLeader = runner.IsLocal && busy == 0;
            return isShort && isIdleLeader ? -1 : (double)busy / speed.Threads;
        }

        if (jobs < speed.Lanes)
        {
            return 1 + ((double)jobs / speed.Lanes);
        }

        double fill = isShort ? ShortFill() : Lookahead.ClaimedLanes / speed.Lanes;
        return fill < 1 ? 2 + fill : double.PositiveInfinity;
    }

    public void Add(DispatchedJob job)
    {
        if (job.IsShort)
        {
            job.ShortIndex = _shortJobs.Count;
            _shortJobs.Add(job);
            _shortIterations += job.Iterations;
        }
        else
        {
            Lookahead.Add(job);
        }
    }

    public void Remove(DispatchedJob job)
    {
        if (job.IsShort)
        {
            DispatchedJob last = _shortJobs[^1];
            last.ShortIndex = job.ShortIndex;
            _shortJobs[job.ShortIndex] = last;
            _shortJobs.RemoveAt(_shortJobs.Count - 1);
            _shortIterations -= job.Iterations;
        }
        else
        {
            Lookahead.Remove(job);
        }
    }

    /// <summary>
    /// The used fraction of the prefetch window. The window covers the wait for the leader only for lanes that would be idle
    /// meanwhile, because every short job that a runner holds takes turns from its long ones.
    /// </summary>
    private double ShortFill()
    {
        long freeLanes = Math.Max(0, Speed.Lanes - Lookahead.Count);
        double waitSeconds = runner.Pacing.LookaheadSeconds + (2 * runner.Member.TurnSeconds);
        double fill = _shortIterations / (Speed.ShortPrefetch + (freeLanes * Speed.LaneRate * waitSeconds));

        // Jobs that start in the same turn end in the same turn, so every lane needs its successor at once.
        return runner.WorksInTurns ? Math.Min(fill, _shortJobs.Count / Math.Max(1, 2.0 * freeLanes)) : fill;
    }
}
