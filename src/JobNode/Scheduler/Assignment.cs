using JobNode.Hashing;

namespace JobNode.Scheduler;

/// <summary>Placement, preemption and migration of jobs. Each function has its own lanes, so it is scheduled by itself.</summary>
internal static class Assignment
{
    /// <summary>Assigns ready jobs until the runners are full: by rank, then by fair share among the clients.</summary>
    public static void Fill(IReadOnlyCollection<RunnerState> runners, LoadedJobs jobs, HashFunction function)
    {
        Capacity? shortCapacity = null, longCapacity = null;
        while (true)
        {
            DispatchedJob? first = Next(ref shortCapacity, isShort: true), second = Next(ref longCapacity, isShort: false);
            bool isLongFirst = first is null
                || (second is not null && (second.Rank, second.Priority).CompareTo((first.Rank, first.Priority)) > 0);
            if ((isLongFirst ? second : first) is not { } job)
            {
                return;
            }

            job.Client.Shares.Take(job);
            (isLongFirst ? longCapacity : shortCapacity)!.Assign(job);
        }

        DispatchedJob? Next(ref Capacity? capacity, bool isShort) => jobs.Next(function, isShort) is { } job
            && (capacity ??= new Capacity(runners, function, isShort)).First is not null ? job : null;
    }

    /// <summary>
    /// Preempts long jobs that have used up their time slice, if a better job is waiting (<see cref="FindPreemptor"/>).
    /// </summary>
    public static void Preempt(IReadOnlyCollection<RunnerState> runners, LoadedJobs jobs, HashFunction function, long tick)
    {
        if (jobs.Next(function, isShort: false) is null)
        {
            return;
        }

        IEnumerable<DispatchedJob> candidates = runners
            .Select(runner => runner.LanesOf(function))
            .Where(lanes => lanes.Runner.AcceptsJobs && double.IsPositiveInfinity(lanes.Load(isShort: false)))
            .SelectMany(lanes => lanes.LongJobs)
            .Where(job => job.HasUsedSlice)
            .OrderBy(job => job.Rank)
            .ThenBy(job => job.Priority)
            .ThenByDescending(job => job.Key);
        foreach (DispatchedJob running in candidates.ToArray())
        {
            if (FindPreemptor(jobs, running) is { } next)
            {
                RunnerState runner = running.Runner!;
                next.Client.Shares.Take(next);
                Revoke(running, tick);
                runner.Assign(next);
            }
        }
    }

    /// <summary>
    /// Revokes all jobs of stragglers: starved runners that are far slower than the fastest. A straggler gets no jobs until it
    /// recovers.
    /// </summary>
    public static void AvoidStragglers(IReadOnlyCollection<RunnerState> runners, long tick)
    {
        double fastest = FastestChainRate(runners, HashFunction.Baseline);
        foreach (RunnerState runner in runners)
        {
            double factor = runner.IsStraggler ? SchedulingPolicy.StragglerFactor / 2 : SchedulingPolicy.StragglerFactor;
            runner.IsStraggler = runner.Member.IsStarved && runner.Member.ChainRate * factor < fastest;
            foreach (DispatchedJob job in runner.IsStraggler ? runner.Jobs.ToArray() : [])
            {
                Revoke(job, tick);
            }
        }
    }

    /// <summary>
    /// Revokes long jobs that would finish much sooner in a free lane of another runner. <see cref="Fill"/> then reassigns them.
    /// </summary>
    public static void Migrate(IReadOnlyCollection<RunnerState> runners, LoadedJobs jobs, HashFunction function, long tick)
    {
        if (runners.Count < 2
            || jobs.Next(function, isShort: false) is not null
            || runners.Any(runner => runner.Revoked.Count > 0))
        {
            return;
        }

        RunnerLanes[] all = [.. runners.Select(runner => runner.LanesOf(function))];
        var targets = new PriorityQueue<(RunnerLanes Lanes, int Chains), double>(all
            .Where(lanes => double.IsFinite(lanes.Load(isShort: false)))
            .Select(lanes => ((lanes, lanes.LongJobs.Count + 1), -lanes.Speed.ChainRateOf(lanes.LongJobs.Count + 1))));
        var sources = new PriorityQueue<RunnerLanes, double>(all
            .Where(lanes => lanes.Runner.CanWork && lanes.LongJobs.Count > 0)
            .Select(lanes => (lanes, lanes.Speed.ChainRateOf(lanes.LongJobs.Count))));
        while (sources.TryDequeue(out RunnerLanes? from, out double slow)
            && targets.TryPeek(out (RunnerLanes Lanes, int Chains) to, out double negated)
            && -negated >= SchedulingPolicy.MigrationSpeedup * slow)
        {
            if (to.Lanes == from
                || from.LongJobs.Where(job => job.PinnedUntil <= tick).MaxBy(job => job.Left) is not { } job
                || (job.Left / slow) - (job.Left / -negated) < SchedulingPolicy.MigrationGainSeconds)
            {
                continue;
            }

            job.PinnedUntil = tick + SchedulingPolicy.MigrationCooldownTicks;
            Revoke(job, tick);
            targets.Dequeue();
            if (to.Chains < to.Lanes.Speed.Lanes)
            {
                targets.Enqueue((to.Lanes, to.Chains + 1), -to.Lanes.Speed.ChainRateOf(to.Chains + 1));
            }

            if (from.LongJobs.Count > 0)
            {
                sources.Enqueue(from, from.Speed.ChainRateOf(from.LongJobs.Count));
            }
        }
    }

    /// <summary>
    /// Finds a ready job that should preempt a running one: a job of higher rank, a job of equal rank whose client would get
    /// the lane if it were free, or a job of the same client that has a higher priority, is overdue or has at least one time
    /// slice less work left.
    /// </summary>
    private static DispatchedJob? FindPreemptor(LoadedJobs jobs, DispatchedJob running)
    {
        DispatchedJob? next = jobs.Next(running.Function, isShort: false);
        if (next is null
            || next.Rank > running.Rank
            || (next.Rank == running.Rank
                && (next.Client.Assigned + 1, next.Client.ServedUntil)
                    .CompareTo((running.Client.Assigned, running.Client.ServedUntil)) <= 0))
        {
            return next;
        }

        next = running.Client.First;
        double slice = SchedulingPolicy.SliceOf(running.Function);
        return next is not null
            && (-next.Priority, !next.IsOverdue, next.Left + slice)
                .CompareTo((-running.Priority, !running.IsOverdue, running.Left)) < 0
            ? next
            : null;
    }

    /// <summary>
    /// Revokes a job. It becomes ready again once the runner has reported its final progress, so that no work is repeated.
    /// </summary>
    public static void Revoke(DispatchedJob job, long tick)
    {
        RunnerState runner = job.Runner!;
        if (runner.Revoke(job))
        {
            job.MarkRevoked(runner, tick);
        }
        else
        {
            job.MakeReady();
        }
    }

    private static double FastestChainRate(IEnumerable<RunnerState> runners, HashFunction function) =>
        runners.Max(runner => runner.CanWork ? runner.LanesOf(function).Speed.ChainRate : (double?)null) ?? 0;

    /// <summary>The runners that can accept another short (or long) job, ordered by speed, then by load.</summary>
    private sealed class Capacity
    {
        /// <summary>Speeds are bucketed by these ratios. For a short job, an idle thread matters more than speed.</summary>
        private const double LongSpeedStep = 1.1;
        private const double ShortSpeedStep = 4;

        private readonly PriorityQueue<RunnerLanes, (double Slowness, double Load)> _runners;
        private readonly bool _isShort;
        private readonly double _fastest;

        public Capacity(IReadOnlyCollection<RunnerState> runners, HashFunction function, bool isShort)
        {
            (_isShort, _fastest) = (isShort, FastestChainRate(runners, function));
            _runners = new(runners.Select(runner => runner.LanesOf(function))
                .Where(lanes => double.IsFinite(lanes.Load(isShort)))
                .Select(lanes => (lanes, RankOf(lanes))));
        }

        /// <summary>The best runner's lanes, or null if all are full.</summary>
        public RunnerLanes? First
        {
            get
            {
                while (_runners.TryPeek(out RunnerLanes? lanes, out _))
                {
                    if (!double.IsPositiveInfinity(lanes.Load(_isShort)))
                    {
                        return lanes;
                    }

                    _runners.Dequeue();
                }

                return null;
            }
        }

        public void Assign(DispatchedJob job)
        {
            RunnerLanes lanes = _runners.Peek();
            lanes.Runner.Assign(job);
            _runners.DequeueEnqueue(lanes, RankOf(lanes));
        }

        private (double Slowness, double Load) RankOf(RunnerLanes lanes) => (
            Math.Truncate(_isShort
                ? Math.Log(_fastest / lanes.Speed.ChainRate, ShortSpeedStep)
                : Math.Log(_fastest / lanes.Speed.ChainRateOf(lanes.LongJobs.Count + 1), LongSpeedStep)),
            lanes.Load(_isShort));
    }
}
