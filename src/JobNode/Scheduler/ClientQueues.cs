using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>
/// A client's run queues for one function, and the work that counts against its share (<see cref="FairShares"/>).
/// </summary>
/// <param name="number">The client's number.</param>
/// <param name="function">The function of these jobs.</param>
/// <param name="onChanged">Called whenever the client's turn may have changed, or its queues may need a refill.</param>
internal sealed class ClientQueues(int number, HashFunction function, Action<ClientQueues> onChanged)
{
    private readonly RunQueue?[] _short = new RunQueue?[Limits.MaxPriority + 1];
    private readonly RunQueue?[] _long = new RunQueue?[Limits.MaxPriority + 1];

    public int Number => number;

    public HashFunction Function => function;

    /// <summary>The number of the client's assigned jobs.</summary>
    public int Assigned { get; private set; }

    /// <summary>Iterations of the client's assigned jobs. A long job counts as one time slice.</summary>
    public long InFlight { get; private set; }

    /// <summary>Logical time of the client's last assignment. Breaks ties in favor of the least recently served client.</summary>
    public long LastServed { get; set; }

    /// <summary>Whether the client is waiting for <see cref="LoadedJobs.Refill(JobTables)"/>.</summary>
    public bool IsStale { get; set; }

    public void OnChanged() => onChanged(this);

    /// <summary>Counts a job as assigned (delta = 1) or no longer assigned (delta = -1).</summary>
    public void UpdateInFlight(long iterations, int delta)
    {
        (Assigned, InFlight) = (Assigned + delta, InFlight + (delta * iterations));
        OnChanged();
    }

    public RunQueue? FindQueue(bool isShort, int priority) => (isShort ? _short : _long)[priority];

    public RunQueue QueueOf(bool isShort, int priority) => (isShort ? _short : _long)[priority] ??= new RunQueue(this, isShort);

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
