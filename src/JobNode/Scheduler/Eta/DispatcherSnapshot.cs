using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler.Eta;

/// <summary>The dispatcher state that the ETA simulation needs.</summary>
/// <param name="Nodes">The runners that accept jobs, including those of devices.</param>
/// <param name="LongJobs">The started long jobs, whose latest progress only the dispatcher knows.</param>
internal sealed record DispatcherSnapshot(IReadOnlyCollection<Member> Nodes, IReadOnlyDictionary<JobId, StartedJob> LongJobs)
{
    public IReadOnlyCollection<Narrowing> Narrowings { get; init; } = [];

    public RecheckRule Recheck { get; private init; } = RecheckRule.Never;

    /// <summary>The lanes that are slow, or belong to devices.</summary>
    public long WideLanes { get; private init; }

    public static DispatcherSnapshot Of(Dispatcher dispatcher)
    {
        RunnerState[] runners = [.. dispatcher.Runners.Where(runner => runner.AcceptsJobs)];
        Member[] nodes = [.. runners.Select(runner => runner.Member)];
        double[] laneRates = [.. HashFunction.All.Select(MeanLaneRateOf)];
        Dictionary<RunnerState, Narrowing> narrowings =
            runners.Where(runner => runner.Urgent.Count > 0).ToDictionary(runner => runner, Narrowing.Of);
        IEnumerable<DispatchedJob> started = dispatcher.Jobs.All.Where(job => !job.IsShort && !job.IsUnstarted);
        return new(nodes, started.ToDictionary(job => job.Id, Describe))
        {
            Narrowings = narrowings.Values,
            Recheck = dispatcher.Jobs.Recheck,
            WideLanes = runners.Where(runner => runner.IsSlow || runner.WorksInTurns).Sum(runner => runner.Member.Lanes),
        };

        double MeanLaneRateOf(HashFunction function)
        {
            int running = runners.Sum(runner => runner.LanesOf(function).Lookahead.Started);
            return running == 0 ? 0 : new ClusterThroughput(nodes, function).RateOf(running) / running;
        }

        StartedJob Describe(DispatchedJob job)
        {
            var described = new StartedJob(job.Iterations, job.Left, job.IsOverdue, Slowdown: null);

            // A job in a slow lane will move to a fast one in its turn.
            if (job is not { Stage: Stage.Assigned, IsInSlowLane: false, Runner: { AcceptsJobs: true } runner })
            {
                return described;
            }

            RunnerLanes lanes = runner.LanesOf(job.Function);
            double rate = lanes.Speed.ChainRateOf(lanes.Lookahead.Started);
            if (narrowings.TryGetValue(runner, out Narrowing? narrowing) && narrowing.Function == job.Function)
            {
                bool isUrgent = runner.Urgent.Contains(job);
                rate = isUrgent ? narrowing.UrgentRate : narrowing.MeanRateOf(job.Left, lanes.Lookahead.Started);
                described = described with { UrgentSeconds = isUrgent ? job.Left / rate : null };
            }

            return described with { Slowdown = laneRates[job.Function.Index] / rate };
        }
    }
}

/// <summary>A long job that the dispatcher has started.</summary>
/// <param name="Iterations">The length of the whole chain.</param>
/// <param name="Left">Iterations left.</param>
/// <param name="IsOverdue">See <see cref="Aging"/>.</param>
/// <param name="Slowdown">The mean lane speed divided by the speed of this job's lane; null if it has none.</param>
/// <param name="UrgentSeconds">The time left if the job is urgent, and so independent of all others.</param>
internal readonly record struct StartedJob(
    ulong Iterations, ulong Left, bool IsOverdue, double? Slowdown, double? UrgentSeconds = null);
