using JobNode.Hashing;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>Assigns the ready jobs of one function to runners with free capacity. Each function has its own lanes.</summary>
internal sealed class Placement(IReadOnlyCollection<RunnerState> runners, HashFunction function)
{
    private readonly FreeRunners _forShort = new(runners, function, isShort: true);
    private readonly FreeRunners _forLong = new(runners, function, isShort: false);

    /// <summary>Call this when runners have joined or left, or their speeds may have changed.</summary>
    public void Invalidate()
    {
        _forShort.Invalidate();
        _forLong.Invalidate();
    }

    /// <summary>Call this when a runner has a new <see cref="RunnerState.Version"/>.</summary>
    public void Update(RunnerState runner)
    {
        _forShort.Add(runner);
        _forLong.Add(runner);
    }

    /// <summary>Assigns ready jobs until the runners are full: by rank, then by fair share among the clients.</summary>
    public void Fill(LoadedJobs jobs)
    {
        while (Choose(_forShort.FindNext(jobs), _forLong.FindNext(jobs)) is { } job)
        {
            FreeRunners free = job.IsShort ? _forShort : _forLong;
            free.Assign(job);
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

    /// <summary>The runners that can accept another short (or long) job, ordered by speed, then by load.</summary>
    private sealed class FreeRunners(IReadOnlyCollection<RunnerState> runners, HashFunction function, bool isShort)
    {
        /// <summary>Speeds are bucketed by these ratios. For a short job, an idle thread matters more than speed.</summary>
        private const double LongSpeedStep = 1.1;
        private const double ShortSpeedStep = 4;

        /// <summary>This exceeds the range of <see cref="RunnerLanes.Load"/>, so that speed decides first.</summary>
        private const double CostPerSpeedStep = 8;

        /// <summary>An entry with an outdated version has been replaced, and is removed lazily.</summary>
        private readonly PriorityQueue<(RunnerLanes Lanes, int Version), double> _heap = new();
        private bool _isValid;
        private double _fastest;

        public void Invalidate()
        {
            _heap.Clear();
            _isValid = false;
        }

        public void Add(RunnerState runner)
        {
            RunnerLanes lanes = runner.LanesOf(function);
            if (_isValid && lanes.HasRoom(isShort))
            {
                _heap.Enqueue((lanes, runner.Version), CostOf(lanes));
            }
        }

        /// <summary>Returns the next ready job, or null if there is none or no runner has room for it.</summary>
        public DispatchedJob? FindNext(LoadedJobs jobs)
        {
            if (jobs.Next(function, isShort) is not { } job)
            {
                return null;
            }

            if (!_isValid)
            {
                Rebuild();
            }

            while (_heap.TryPeek(out (RunnerLanes Lanes, int Version) best, out _))
            {
                if (best.Version == best.Lanes.Runner.Version && best.Lanes.HasRoom(isShort))
                {
                    return job;
                }

                _heap.Dequeue();
            }

            return null;
        }

        /// <summary>Gives the job from <see cref="FindNext"/> to the best runner.</summary>
        public void Assign(DispatchedJob job)
        {
            (RunnerLanes Lanes, int Version) best = _heap.Peek();
            best.Lanes.Runner.Assign(job);
            _heap.DequeueEnqueue(best, CostOf(best.Lanes));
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
