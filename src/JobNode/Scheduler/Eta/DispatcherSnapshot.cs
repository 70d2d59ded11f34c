using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler.Eta;

/// <summary>What a forecast needs to know of the dispatcher.</summary>
/// <param name="Nodes">The nodes that get work.</param>
/// <param name="LongJobs">The long jobs that it has started. Only it knows their latest progress.</param>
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
/// <param name="Slowdown">How much slower its lane is than the average one.</param>
internal readonly record struct StartedJob(ulong Left, bool IsOverdue, double Slowdown);
