using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>
/// A client's run queues. Clients get fair shares of the cluster: the one with the least work in flight is served next, so a
/// single job never waits behind another client's million.
/// </summary>
internal sealed class ClientQueues
{
    private readonly RunQueue?[] _short = new RunQueue?[Limits.MaxPriority + 1];
    private readonly RunQueue?[] _long = new RunQueue?[Limits.MaxPriority + 1];

    /// <summary>Iterations of the client's assigned jobs. A long job counts as one time slice.</summary>
    public long InFlight { get; set; }

    /// <summary>Logical time of the client's last assignment. Breaks ties in favor of the least recently served client.</summary>
    public long LastServed { get; set; }

    public RunQueue QueueOf(bool isShort, int priority) => (isShort ? _short : _long)[priority] ??= new RunQueue(isShort);

    /// <summary>Returns the next job among the kinds that workers can accept: by priority, then short before long.</summary>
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
