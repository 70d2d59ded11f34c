using JobNode.Hashing;

namespace JobNode.Scheduler;

/// <summary>
/// A runner's capacity for one function. A kernel computes a single function, so the runner holds a full set of lanes for each,
/// and its threads alternate between them (<see cref="FunctionShares"/>).
/// </summary>
internal sealed class RunnerLanes(RunnerState runner, HashFunction function)
{
    private int _shortJobs;

    /// <summary>Progress is ignored: it hardly matters within the 0.2 s prefetch window.</summary>
    private double _shortIterations;

    public RunnerState Runner => runner;

    public NodeSpeed Speed => NodeSpeed.Of(runner.Member, function);

    public HashSet<DispatchedJob> LongJobs { get; } = [];

    public bool HasJobs => LongJobs.Count + _shortJobs > 0;

    /// <summary>
    /// Ranks equally fast runners for the next job; the lowest load wins. [0, 1): a thread is idle. [1, 2): a lane is free. [2,
    /// 3): the prefetch window has room (short jobs only). Infinity: full. For a short job, the leader's own runner returns -1 if
    /// it is idle.
    /// </summary>
    public double Load(bool isShort)
    {
        NodeSpeed speed = Speed;

        // A flood of tiny jobs can keep a runner at its limit, which must not block its lanes for long ones.
        long maxJobs = SchedulingPolicy.MaxJobsPerRunner + (isShort ? 0 : speed.Lanes);
        if (!runner.AcceptsJobs || speed.Lanes == 0 || runner.Jobs.Count + runner.Unacked >= maxJobs)
        {
            return double.PositiveInfinity;
        }

        // Jobs of other functions occupy threads, but not these lanes.
        int jobs = LongJobs.Count + (isShort ? _shortJobs : 0);
        int busy = jobs + runner.Jobs.Count - LongJobs.Count - _shortJobs;
        if (busy < speed.Threads)
        {
            return isShort && runner.IsLocal && busy == 0 ? -1 : (double)busy / speed.Threads;
        }

        if (jobs < speed.Lanes)
        {
            return 1 + ((double)jobs / speed.Lanes);
        }

        double fill = isShort ? _shortIterations / speed.ShortPrefetch : 1;
        return fill < 1 ? 2 + fill : double.PositiveInfinity;
    }

    /// <summary>Counts a job as assigned (delta = 1) or no longer assigned (delta = -1).</summary>
    public void Update(DispatchedJob job, int delta)
    {
        if (job.IsShort)
        {
            _shortJobs += delta;
            _shortIterations += delta * (double)job.Iterations;
        }
        else
        {
            _ = delta > 0 ? LongJobs.Add(job) : LongJobs.Remove(job);
        }
    }
}
