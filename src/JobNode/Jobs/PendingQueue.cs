using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>
/// All pending jobs. There is a first-in-first-out queue for each client and priority, so that a client's jobs can be found
/// even if another client has a million of them.
/// </summary>
internal sealed class PendingQueue
{
    /// <summary>Number of queues, which are ordered by client, then from the highest priority to the lowest.</summary>
    public const int QueueCount = Limits.MaxClients * QueuesPerClient;

    private const int QueuesPerClient = Limits.MaxPriority + 1;

    private readonly SequenceQueue?[] _queues = new SequenceQueue?[QueueCount];
    private readonly List<int> _used = [];

    public int Count { get; private set; }

    /// <summary>How many of them are paused. Searches for free items pass over these.</summary>
    public int PausedCount { get; private set; }

    /// <summary>Iterations left to compute since the last checkpoints, without paused jobs.</summary>
    public Int128 IterationsLeft { get; private set; }

    /// <summary>Numbers of the queues that have ever been used.</summary>
    public IReadOnlyList<int> Used => _used;

    /// <summary>Null if the queue was never used.</summary>
    public SequenceQueue? this[int queue] => _queues[queue];

    public static int IndexOf(in JobRecord job) => (job.Client * QueuesPerClient) + Limits.MaxPriority - job.Priority;

    public static (int Client, int Priority) KeyOf(int queue) =>
        (queue / QueuesPerClient, Limits.MaxPriority - (queue % QueuesPerClient));

    /// <summary>Returns the queue with this number, and creates it if necessary.</summary>
    public SequenceQueue GetOrCreate(int queue)
    {
        if (_queues[queue] is null)
        {
            _queues[queue] = new SequenceQueue();
            _used.Add(queue);
        }

        return _queues[queue]!;
    }

    public SequenceQueue QueueOf(in JobRecord job) => GetOrCreate(IndexOf(job));

    /// <summary>Counts a job and its work: 1 adds it, and -1 takes it out.</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        Invariant.That(job.Done < job.Iterations, "a pending job has work left");
        Count += delta;
        PausedCount += job.IsPaused ? delta : 0;
        IterationsLeft += job.IsPaused ? 0 : delta * (Int128)(job.Iterations - job.Done);
        Invariant.That(Count > 0 || IterationsLeft == 0, "without jobs, there is no work left");
    }
}
