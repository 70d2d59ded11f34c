using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;

namespace JobNode.Scheduler.Eta;

/// <summary>What a forecast needs to know of the dispatcher.</summary>
/// <param name="Nodes">The nodes that get work.</param>
/// <param name="LongJobs">The long jobs that it has started. Only it knows their latest progress.</param>
internal sealed record DispatcherState(IReadOnlyCollection<Member> Nodes, IReadOnlyDictionary<JobId, StartedJob> LongJobs)
{
    public static DispatcherState Of(Dispatcher dispatcher)
    {
        WorkerHand[] hands = [.. dispatcher.Hands.Where(hand => hand.TakesJobs)];
        Member[] nodes = [.. hands.Select(hand => hand.Member)];
        int running = hands.Sum(hand => hand.LongJobs.Count);
        double laneRate = running == 0 ? 0 : new ClusterSpeed(nodes).RateOf(running) / running;
        return new(
            nodes,
            dispatcher.Jobs.All.Where(job => !job.IsShort && !job.IsUnstarted).ToDictionary(
                job => job.Id,
                job => new StartedJob(
                    job.IsFinished ? 0 : job.Left,
                    job.IsOverdue,
                    job.Hand is { TakesJobs: true } hand ? laneRate / hand.ChainRate(hand.LongJobs.Count) : 1)));
    }
}

/// <summary>A long job that the dispatcher has started.</summary>
/// <param name="Left">Iterations left.</param>
/// <param name="IsOverdue">See <see cref="RunQueue"/>.</param>
/// <param name="Slowdown">How much slower its lane is than the average one.</param>
internal readonly record struct StartedJob(ulong Left, bool IsOverdue, double Slowdown);
