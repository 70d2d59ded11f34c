using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>
/// A client and its ready jobs. All clients get equal shares of the cluster: the one with the least work in progress is served
/// next, so a single job does not wait for another client's million.
/// </summary>
internal sealed class ClientQueues
{
    private readonly RunQueue?[] _short = new RunQueue?[Limits.MaxPriority + 1];
    private readonly RunQueue?[] _long = new RunQueue?[Limits.MaxPriority + 1];

    /// <summary>Iterations of its jobs that are assigned to workers.</summary>
    public long InFlight { get; set; }

    /// <summary>When it was last served. Of several clients with the same work in progress, the one that has waited longest is
    /// next.</summary>
    public long LastServed { get; set; }

    public RunQueue QueueOf(bool isShort, int priority) => (isShort ? _short : _long)[priority] ??= new RunQueue(isShort);

    /// <summary>Returns its next job of the kinds that workers have room for: by priority, then short before long.</summary>
    public DispatchedJob? PeekBest(bool hasRoomForShort, bool hasRoomForLong)
    {
        DispatchedJob? first = hasRoomForShort ? FirstOf(_short) : null;
        DispatchedJob? second = hasRoomForLong ? FirstOf(_long) : null;
        return first is null || second?.Priority > first.Priority ? second : first;
    }

    private static DispatchedJob? FirstOf(RunQueue?[] queues)
    {
        for (int priority = Limits.MaxPriority; priority >= 0; priority--)
        {
            if (queues[priority]?.First is { } job)
            {
                return job;
            }
        }

        return null;
    }
}
