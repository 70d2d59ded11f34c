using JobNode.Hashing;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>Assigns the ready jobs of one function to runners with free capacity. Each function has its own lanes.</summary>
internal sealed class Placement(IReadOnlyCollection<RunnerState> runners, HashFunction function)
{
    private readonly FreeRunners _forShort = new(runners, function, isShort: true, isSlow: false);
    private readonly FreeRunners _forLong = new(runners, function, isShort: false, isSlow: false);

    /// <summary>Short jobs get slow lanes from <see cref="ShortJobOverflow"/>.</summary>
    private readonly FreeRunners _slow = new(runners, function, isShort: false, isSlow: true);

    /// <summary>Call this when runners have joined or left, or their speeds may have changed.</summary>
    public void Invalidate()
    {
        _forShort.Invalidate();
        _forLong.Invalidate();
        _slow.Invalidate();
    }

    /// <summary>Call this when a runner has a new <see cref="RunnerState.Version"/>.</summary>
    public void Update(RunnerState runner)
    {
        _forShort.Add(runner);
        _forLong.Add(runner);
        _slow.Add(runner);
    }

    /// <summary>Assigns jobs until the fast lanes are full: by rank, then by fair share among the clients.</summary>
    public void Fill(LoadedJobs jobs)
    {
        while (Choose(_forShort.FindNext(jobs), _forLong.FindNext(jobs)) is { } job)
        {
            FreeRunners free = job.IsShort ? _forShort : _forLong;
            free.Assign(job);
        }
    }

    /// <summary>Gives the slow lanes the long jobs that are left.</summary>
    public void FillSlowLanes(LoadedJobs jobs)
    {
        while (_slow.FindNext(jobs) is { } job)
        {
            _slow.Assign(job);
        }
    }

    private static DispatchedJob? Choose(DispatchedJob? shortJob, DispatchedJob? longJob)
    {
        if (shortJob is null || longJob is null)
        {
            return shortJob ?? longJob;
        }

        bool isLongFirst = (longJob.Rank, longJob.Priority).CompareTo((shortJob.Rank, shortJob.Priority)) > 0;
        return isLongFirst ? longJob : shortJob;
    }

    /// <summary>The fast (or slow) runners that can accept another short (or long) job, by speed, then by load.</summary>
    private sealed class FreeRunners(IReadOnlyCollection<RunnerState> runners, HashFunction function, bool isShort, bool isSlow)
    {
        /// <summary>Speeds are bucketed by these ratios. For a short job, an idle thread matters more than speed.</summary>
        private const double LongSpeedStep = 1.1;
        private const double ShortSpeedStep = 4;

        /// <summary>This exceeds the range of <see cref="RunnerLanes.Load"/>, so that speed decides first.</summary>
        private const double CostPerSpeedStep = 8;

        /// <summary>An entry with an outdated version has been replaced, and is removed lazily.</summary>
        private readonly PriorityQueue<(RunnerLanes Lanes, int Version), double> _forAll = new();

        /// <summary>The same for the runners that take no rechecked jobs.</summary>
        private readonly PriorityQueue<(RunnerLanes Lanes, int Version), double> _forPlain = new();
        private bool _isValid;
        private double _fastest;

        public void Invalidate()
        {
            _forAll.Clear();
            _forPlain.Clear();
            _isValid = false;
        }

        public void Add(RunnerState runner)
        {
            RunnerLanes lanes = runner.LanesOf(function);
            if (_isValid && (isShort ? lanes.TakesOnlyOverflow : lanes.Kind.IsSlow) == isSlow && lanes.HasRoom(isShort))
            {
                (lanes.Kind.TakesRechecked ? _forAll : _forPlain).Enqueue((lanes, runner.Version), CostOf(lanes));
            }
        }

        /// <summary>Returns the next ready job that a runner has room for, or null.</summary>
        public DispatchedJob? FindNext(LoadedJobs jobs)
        {
            FairShares shares = jobs.SharesOf(function, isShort);
            if (shares.Peek(new LaneKind(isSlow, TakesRechecked: true)) is not { } job)
            {
                return null;
            }

            if (!_isValid)
            {
                Rebuild();
            }

            if (double.IsFinite(LowestCost(_forAll)))
            {
                return job;
            }

            return double.IsFinite(LowestCost(_forPlain)) ? shares.Peek(new LaneKind(isSlow, TakesRechecked: false)) : null;
        }

        /// <summary>Gives the job from <see cref="FindNext"/> to the best runner.</summary>
        public void Assign(DispatchedJob job)
        {
            bool isPlainBetter = !job.IsRechecked && _forPlain.Count > 0 && LowestCost(_forPlain) < LowestCost(_forAll);
            PriorityQueue<(RunnerLanes Lanes, int Version), double> heap = isPlainBetter ? _forPlain : _forAll;
            (RunnerLanes Lanes, int Version) best = heap.Peek();
            best.Lanes.Runner.Assign(job);
            heap.DequeueEnqueue(best, CostOf(best.Lanes));
        }

        /// <summary>Removes the outdated entries from the top. Returns infinity if no runner is left.</summary>
        private double LowestCost(PriorityQueue<(RunnerLanes Lanes, int Version), double> heap)
        {
            while (heap.TryPeek(out (RunnerLanes Lanes, int Version) best, out double cost))
            {
                if (best.Version == best.Lanes.Runner.Version && best.Lanes.HasRoom(isShort))
                {
                    // A runner that has not measured its speed has no finite cost.
                    return double.IsFinite(cost) ? cost : double.MaxValue;
                }

                heap.Dequeue();
            }

            return double.PositiveInfinity;
        }

        private void Rebuild()
        {
            _isValid = true;
            _fastest = JobMigration.FastestChainRate(runners, function);
            foreach (RunnerState runner in runners)
            {
                Add(runner);
            }
        }

        private double CostOf(RunnerLanes lanes)
        {
            double rate = isShort ? lanes.Speed.ChainRate : lanes.Speed.ChainRateOf(lanes.LongJobs.Count + 1);
            double steps = Math.Truncate(Math.Log(_fastest / rate, isShort ? ShortSpeedStep : LongSpeedStep));
            return (steps * CostPerSpeedStep) + lanes.Load(isShort);
        }
    }
}
