using JobNode.Hashing;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>Takes jobs away from runners that are too slow for them. <see cref="Placement"/> then assigns them again.</summary>
internal static class JobMigration
{
    /// <summary>A wide runner may be due a hundred thousand jobs, and results must not wait for all of them.</summary>
    private const int MaxMovesPerPass = 2_048;

    /// <summary>
    /// Revokes all jobs of stragglers: starved runners that are far slower than the fastest. A straggler gets no jobs until it
    /// recovers.
    /// </summary>
    public static void AvoidStragglers(IReadOnlyCollection<RunnerState> runners, Action<DispatchedJob> revoke)
    {
        double fastest = FastestChainRate(runners, HashFunction.Baseline);
        foreach (RunnerState runner in runners)
        {
            double factor = runner.IsStraggler ? SchedulingPolicy.StragglerFactor / 2 : SchedulingPolicy.StragglerFactor;
            runner.IsStraggler = runner.Member.IsStarved && runner.Member.ChainRate * factor < fastest;
            if (!runner.IsStraggler)
            {
                continue;
            }

            foreach (DispatchedJob job in runner.Jobs.ToArray())
            {
                revoke(job);
            }
        }
    }

    /// <summary>Revokes long jobs that would finish much sooner in a free lane of another runner.</summary>
    public static void Migrate(
        IReadOnlyCollection<RunnerState> runners, LoadedJobs jobs, HashFunction function, long tick, Action<DispatchedJob> revoke)
    {
        if (runners.Count < 2
            || jobs.SharesOf(function, isShort: false).Peek(LaneKind.Slow) is not null
            || runners.Any(runner => runner.Revoked.Count > 0))
        {
            return;
        }

        RunnerLanes[] all = [.. runners.Select(runner => runner.LanesOf(function))];
        var targets = new PriorityQueue<(RunnerLanes Lanes, int Chains), double>(all
            .Where(lanes => lanes.HasRoom(isShort: false) && lanes.LongJobs.Count < lanes.Speed.Lanes)
            .Select(lanes => ((lanes, lanes.LongJobs.Count + 1), -lanes.Speed.ChainRateOf(lanes.LongJobs.Count + 1))));
        var sources = new PriorityQueue<RunnerLanes, double>(all
            .Where(lanes => lanes.Runner.CanWork && lanes.LongJobs.Count > 0)
            .Select(lanes => (lanes, lanes.Speed.ChainRateOf(lanes.LongJobs.Count))));

        // The targets' rates are negated, so that the fastest comes first.
        Dictionary<RunnerLanes, Queue<DispatchedJob>> candidates = [];
        int moves = 0;
        while (moves < MaxMovesPerPass
            && sources.TryDequeue(out RunnerLanes? from, out double slow)
            && targets.TryPeek(out (RunnerLanes Lanes, int Chains) to, out double negated))
        {
            double fast = -negated;
            bool isMuchFaster = fast >= SchedulingPolicy.MigrationSpeedup * slow;
            if (!isMuchFaster)
            {
                return;
            }

            if (to.Lanes == from || TakeMovable(from, to.Lanes, fast) is not { } job)
            {
                continue;
            }

            double secondsSaved = (job.Left / slow) - (job.Left / fast);
            if (secondsSaved < SchedulingPolicy.MigrationGainSeconds)
            {
                continue;
            }

            job.PinnedUntil = tick + SchedulingPolicy.MigrationCooldownTicks;
            revoke(job);
            moves++;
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

        // Returns the job with the most work left that may move, and forgets those before it.
        DispatchedJob? TakeMovable(RunnerLanes from, RunnerLanes to, double fast)
        {
            if (!candidates.TryGetValue(from, out Queue<DispatchedJob>? longestFirst))
            {
                longestFirst = new(
                    from.LongJobs.Where(job => job.PinnedUntil <= tick).OrderByDescending(job => job.Left).Take(MaxMovesPerPass));
                candidates.Add(from, longestFirst);
            }

            while (longestFirst.TryDequeue(out DispatchedJob? job))
            {
                // An urgent job is faster than the others on its runner.
                bool gains = !from.Runner.Urgent.Contains(job)
                    || fast >= SchedulingPolicy.MigrationSpeedup * from.Speed.UrgentRate;
                if (gains && to.Kind.Takes(job))
                {
                    return job;
                }
            }

            return null;
        }
    }

    public static double FastestChainRate(IEnumerable<RunnerState> runners, HashFunction function) =>
        runners.Max(runner => runner.CanWork ? runner.LanesOf(function).Speed.ChainRate : (double?)null) ?? 0;
}
