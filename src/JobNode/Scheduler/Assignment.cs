namespace JobNode.Scheduler;

/// <summary>Placement, preemption and migration of jobs.</summary>
internal static class Assignment
{
    /// <summary>Assigns ready jobs until the workers are full: by rank, then by fair share among the clients.</summary>
    public static void Fill(IReadOnlyCollection<WorkerState> workers, LoadedJobs jobs)
    {
        if (jobs.Shares.Peek(hasRoomForShort: true, hasRoomForLong: true) is null)
        {
            return;
        }

        var shortCapacity = new Capacity(workers, isShort: true);
        var longCapacity = new Capacity(workers, isShort: false);
        while (jobs.Shares.Peek(shortCapacity.First is not null, longCapacity.First is not null) is { } job)
        {
            jobs.Take(job);
            (job.IsShort ? shortCapacity : longCapacity).Assign(job);
        }
    }

    /// <summary>
    /// Preempts long jobs that have used up their time slice, if a better job is waiting (<see cref="FindPreemptor"/>).
    /// </summary>
    public static void Preempt(IReadOnlyCollection<WorkerState> workers, LoadedJobs jobs, long tick)
    {
        if (jobs.NextLong is null)
        {
            return;
        }

        IEnumerable<DispatchedJob> candidates = workers
            .Where(worker => worker.AcceptsJobs && double.IsPositiveInfinity(worker.Load(isShort: false)))
            .SelectMany(worker => worker.LongJobs)
            .Where(job => job.HasUsedSlice)
            .OrderBy(job => job.Rank)
            .ThenBy(job => job.Priority)
            .ThenByDescending(job => job.Key);
        foreach (DispatchedJob running in candidates.ToArray())
        {
            if (FindPreemptor(jobs, running) is { } next)
            {
                WorkerState worker = running.Worker!;
                jobs.Take(next);
                Revoke(running, tick);
                worker.Assign(next);
            }
        }
    }

    /// <summary>
    /// Revokes all jobs of stragglers: starved workers that are far slower than the fastest. A straggler gets no jobs until it
    /// recovers.
    /// </summary>
    public static void AvoidStragglers(IReadOnlyCollection<WorkerState> workers, long tick)
    {
        double fastest = FastestChainRate(workers);
        foreach (WorkerState worker in workers)
        {
            double factor = worker.IsStraggler ? SchedulingPolicy.StragglerFactor / 2 : SchedulingPolicy.StragglerFactor;
            worker.IsStraggler = worker.Member.IsStarved && worker.Member.ChainRate * factor < fastest;
            foreach (DispatchedJob job in worker.IsStraggler ? worker.Jobs.ToArray() : [])
            {
                Revoke(job, tick);
            }
        }
    }

    /// <summary>
    /// Revokes long jobs that would finish much sooner in a free lane of another worker. <see cref="Fill"/> then reassigns them.
    /// </summary>
    public static void Migrate(IReadOnlyCollection<WorkerState> workers, LoadedJobs jobs, long tick)
    {
        if (workers.Count < 2 || jobs.NextLong is not null || workers.Any(worker => worker.Revoked.Count > 0))
        {
            return;
        }

        var targets = new PriorityQueue<(WorkerState Worker, int Chains), double>(workers
            .Where(worker => double.IsFinite(worker.Load(isShort: false)))
            .Select(worker => ((worker, worker.LongJobs.Count + 1), -worker.ChainRate(worker.LongJobs.Count + 1))));
        var sources = new PriorityQueue<WorkerState, double>(workers
            .Where(worker => worker.CanWork && worker.LongJobs.Count > 0)
            .Select(worker => (worker, worker.ChainRate(worker.LongJobs.Count))));
        while (sources.TryDequeue(out WorkerState? from, out double slow)
            && targets.TryPeek(out (WorkerState Worker, int Chains) to, out double negated)
            && -negated >= SchedulingPolicy.MigrationSpeedup * slow)
        {
            if (to.Worker == from
                || from.LongJobs.Where(job => job.PinnedUntil <= tick).MaxBy(job => job.Left) is not { } job
                || (job.Left / slow) - (job.Left / -negated) < SchedulingPolicy.MigrationGainSeconds)
            {
                continue;
            }

            job.PinnedUntil = tick + SchedulingPolicy.MigrationCooldownTicks;
            Revoke(job, tick);
            targets.Dequeue();
            if (to.Chains < to.Worker.Member.Lanes)
            {
                targets.Enqueue((to.Worker, to.Chains + 1), -to.Worker.ChainRate(to.Chains + 1));
            }

            if (from.LongJobs.Count > 0)
            {
                sources.Enqueue(from, from.ChainRate(from.LongJobs.Count));
            }
        }
    }

    /// <summary>
    /// Finds a ready job that should preempt a running one: a job of higher rank, a job of equal rank whose client has less work
    /// in flight, or a job of the same client with a higher priority or at least one time slice less work left.
    /// </summary>
    private static DispatchedJob? FindPreemptor(LoadedJobs jobs, DispatchedJob running)
    {
        DispatchedJob? next = jobs.NextLong;
        if (next is null
            || next.Rank > running.Rank
            || (next.Rank == running.Rank && next.Client.InFlight < running.Client.InFlight))
        {
            return next;
        }

        next = running.Client.PeekBest(hasRoomForShort: false, hasRoomForLong: true);
        return next is not null
            && (-next.Priority, next.Key.Left + SchedulingPolicy.SliceIterations)
                .CompareTo((-running.Priority, running.Key.Left)) < 0
            ? next
            : null;
    }

    /// <summary>
    /// Revokes a job. It becomes ready again once the worker has reported its final progress, so that no work is repeated.
    /// </summary>
    public static void Revoke(DispatchedJob job, long tick)
    {
        WorkerState worker = job.Worker!;
        if (worker.Revoke(job))
        {
            job.MarkRevoked(worker, tick);
        }
        else
        {
            job.MakeReady();
        }
    }

    private static double FastestChainRate(IEnumerable<WorkerState> workers) =>
        workers.Max(worker => worker.CanWork ? worker.Member.ChainRate : (double?)null) ?? 0;

    /// <summary>The workers that can accept another short (or long) job, ordered by speed, then by load.</summary>
    private sealed class Capacity
    {
        /// <summary>Speeds are bucketed by these ratios. For a short job, an idle thread matters more than speed.</summary>
        private const double LongSpeedStep = 1.1;
        private const double ShortSpeedStep = 4;

        private readonly PriorityQueue<WorkerState, (double Slowness, double Load)> _workers;
        private readonly bool _isShort;
        private readonly double _fastest;

        public Capacity(IReadOnlyCollection<WorkerState> workers, bool isShort)
        {
            (_isShort, _fastest) = (isShort, FastestChainRate(workers));
            _workers = new(
                workers.Where(worker => double.IsFinite(worker.Load(isShort))).Select(worker => (worker, RankOf(worker))));
        }

        /// <summary>The best worker, or null if all are full.</summary>
        public WorkerState? First
        {
            get
            {
                while (_workers.TryPeek(out WorkerState? worker, out _))
                {
                    if (!double.IsPositiveInfinity(worker.Load(_isShort)))
                    {
                        return worker;
                    }

                    _workers.Dequeue();
                }

                return null;
            }
        }

        public void Assign(DispatchedJob job)
        {
            WorkerState worker = _workers.Peek();
            worker.Assign(job);
            _workers.DequeueEnqueue(worker, RankOf(worker));
        }

        private (double Slowness, double Load) RankOf(WorkerState worker) => (
            Math.Truncate(_isShort
                ? Math.Log(_fastest / worker.Member.ChainRate, ShortSpeedStep)
                : Math.Log(_fastest / worker.ChainRate(worker.LongJobs.Count + 1), LongSpeedStep)),
            worker.Load(_isShort));
    }
}
