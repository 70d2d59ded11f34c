using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler.Eta;

/// <summary>The dispatcher state that the ETA simulation needs.</summary>
/// <param name="Nodes">The nodes that accept jobs.</param>
/// <param name="LongJobs">The started long jobs, whose latest progress only the dispatcher knows.</param>
internal sealed record DispatcherSnapshot(IReadOnlyCollection<Member> Nodes, IReadOnlyDictionary<JobId, StartedJob> LongJobs)
{
    public static DispatcherSnapshot Of(Dispatcher dispatcher)
    {
        WorkerState[] workers = [.. dispatcher.Workers.Where(worker => worker.AcceptsJobs)];
        Member[] nodes = [.. workers.Select(worker => worker.Member)];
        int running = workers.Sum(worker => worker.LongJobs.Count);
        double laneRate = running == 0 ? 0 : new ClusterThroughput(nodes).RateOf(running) / running;
        return new(
            nodes,
            dispatcher.Jobs.All.Where(job => !job.IsShort && !job.IsUnstarted).ToDictionary(
                job => job.Id,
                job => new StartedJob(
                    job.IsFinished ? 0 : job.Left,
                    job.IsOverdue,
                    job.Worker is { AcceptsJobs: true } worker ? laneRate / worker.ChainRate(worker.LongJobs.Count) : 1)));
    }
}

/// <summary>A long job that the dispatcher has started.</summary>
/// <param name="Left">Iterations left.</param>
/// <param name="IsOverdue">See <see cref="RunQueue"/>.</param>
/// <param name="Slowdown">The mean lane speed divided by the speed of this job's lane.</param>
internal readonly record struct StartedJob(ulong Left, bool IsOverdue, double Slowdown);
