namespace JobNode.Scheduler;

/// <summary>The rules by which workers get jobs that wait, make room for others, and pass jobs on to faster ones.</summary>
internal static class Assignment
{
    /// <summary>Assigns as many jobs as the workers have room for. The clients take turns.</summary>
    public static void Fill(IReadOnlyCollection<WorkerState> workers, LoadedJobs jobs)
    {
        if (!jobs.Clients.Any(client => client.PeekBest(hasRoomForShort: true, hasRoomForLong: true) is not null))
        {
            return;
        }

        var shortCapacity = new Capacity(workers, isShort: true);
        var longCapacity = new Capacity(workers, isShort: false);
        var turns = new PriorityQueue<ClientQueues, (int Rank, long InFlight, long LastServed)>();
        foreach (ClientQueues client in jobs.Clients)
        {
            Enqueue(client);
        }

        while (turns.TryDequeue(out ClientQueues? client, out (int Rank, long InFlight, long LastServed) turn))
        {
            // There may be less room than when it lined up.
            if (FindNext(client) is { } job && -job.Rank == turn.Rank)
            {
                jobs.Take(job);
                (job.IsShort ? shortCapacity : longCapacity).Assign(job);
            }

            Enqueue(client);
        }

        DispatchedJob? FindNext(ClientQueues client) => client.PeekBest(shortCapacity.First is not null, longCapacity.First is not null);

        void Enqueue(ClientQueues client)
        {
            if (FindNext(client) is { } next)
            {
                turns.Enqueue(client, (-next.Rank, client.InFlight, client.LastServed));
            }
        }
    }

    /// <summary>Replaces long jobs that have had their slice with others (<see cref="FindPreemptor"/>).</summary>
    public static void Preempt(IReadOnlyCollection<WorkerState> workers, LoadedJobs jobs, long tick)
    {
        if (!jobs.NextLong.Any())
        {
            return;
        }

        IEnumerable<DispatchedJob> served = workers
            .Where(worker => worker.AcceptsJobs && double.IsPositiveInfinity(worker.Load(isShort: false)))
            .SelectMany(worker => worker.LongJobs)
            .Where(job => job.HasUsedSlice)
            .OrderBy(job => job.Rank)
            .ThenBy(job => job.Priority)
            .ThenByDescending(job => job.Key);
        foreach (DispatchedJob running in served.ToArray())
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

    /// <summary>Takes all jobs from starved workers that are far slower than others, and gives them none until they have
    /// recovered.</summary>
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

    /// <summary>Takes long jobs from their workers if free lanes elsewhere would finish them much sooner. <see cref="Fill"/> then
    /// assigns them there.</summary>
    public static void Migrate(IReadOnlyCollection<WorkerState> workers, LoadedJobs jobs, long tick)
    {
        if (workers.Count < 2 || jobs.NextLong.Any() || workers.Any(worker => worker.Revoked.Count > 0))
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
    /// Finds a waiting job that should replace one that has had its slice: one with a higher rank, one of a client with less work
    /// in progress, or, of the same client, one with a higher priority or at least a slice less work left.
    /// </summary>
    private static DispatchedJob? FindPreemptor(LoadedJobs jobs, DispatchedJob running)
    {
        DispatchedJob? next = jobs.NextLong.MinBy(job => (-job.Rank, job.Client.InFlight, job.Client.LastServed));
        if (next is null
            || next.Rank > running.Rank
            || (next.Rank == running.Rank && next.Client.InFlight < running.Client.InFlight))
        {
            return next;
        }

        next = running.Client.PeekBest(hasRoomForShort: false, hasRoomForLong: true);
        return next is not null
            && (-next.Priority, next.Key.Left + SchedulingPolicy.SliceIterations).CompareTo((-running.Priority, running.Key.Left)) < 0
            ? next
            : null;
    }

    /// <summary>Takes a job from its worker. It is ready again once the worker has reported how far it got, so that nothing is
    /// computed twice.</summary>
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

    /// <summary>The workers with room for another short job, or for a long one: by speed, then by load.</summary>
    private sealed class Capacity
    {
        /// <summary>Speeds within these ratios count as equal. For a short job, an idle thread matters more than speed.</summary>
        private const double LongSpeedStep = 1.1;
        private const double ShortSpeedStep = 4;

        private readonly PriorityQueue<WorkerState, (double Slowness, double Load)> _workers;
        private readonly bool _isShort;
        private readonly double _fastest;

        public Capacity(IReadOnlyCollection<WorkerState> workers, bool isShort)
        {
            (_isShort, _fastest) = (isShort, FastestChainRate(workers));
            _workers = new(workers.Where(worker => double.IsFinite(worker.Load(isShort))).Select(worker => (worker, RankOf(worker))));
        }

        /// <summary>The best worker, or null if none has room.</summary>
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
