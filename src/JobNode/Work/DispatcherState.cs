using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Work;

/// <summary>What a forecast needs to know of the dispatcher.</summary>
/// <param name="Nodes">The nodes that get work.</param>
/// <param name="LongJobs">The long jobs that it has started. Only it knows their latest progress.</param>
internal sealed record DispatcherState(
    IReadOnlyCollection<Member> Nodes, IReadOnlyDictionary<JobId, (ulong Left, bool IsOverdue)> LongJobs)
{
    public static DispatcherState Of(Dispatcher dispatcher) => new(
        [.. dispatcher.Hands.Where(hand => hand.TakesJobs).Select(hand => hand.Member)],
        dispatcher.Jobs.All.Where(job => !job.IsShort && !job.IsUnstarted).ToDictionary(
            job => job.Id,
            job => (job.IsFinished ? 0 : job.Left, job.IsOverdue)));
}
