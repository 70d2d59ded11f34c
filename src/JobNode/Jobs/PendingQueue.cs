using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>
/// All pending jobs, in one FIFO queue per client and priority, so that one client's backlog of a million jobs does not slow down
/// finding another's.
/// </summary>
internal sealed class PendingQueue
{
    /// <summary>Queues are indexed by client, then by descending priority.</summary>
    public const int QueueCount = Limits.MaxClients * QueuesPerClient;

    private const int QueuesPerClient = Limits.MaxPriority + 1;

    private readonly SequenceQueue?[] _queues = new SequenceQueue?[QueueCount];
    private readonly List<int> _used = [];

    public int Count { get; private set; }

    /// <summary>The number of paused jobs. They stay in their queues, tagged as hidden.</summary>
    public int PausedCount { get; private set; }

    /// <summary>Iterations remaining as of the latest checkpoints, excluding paused jobs.</summary>
    public Int128 IterationsLeft { get; private set; }

    /// <summary>The indexes of all queues that have ever been used.</summary>
    public IReadOnlyList<int> Used => _used;

    /// <summary>Null if the queue was never used.</summary>
    public SequenceQueue? this[int queue] => _queues[queue];

    public static int IndexOf(in JobRecord job) => (job.Client * QueuesPerClient) + Limits.MaxPriority - job.Priority;

    public static (int Client, int Priority) KeyOf(int queue) =>
        (queue / QueuesPerClient, Limits.MaxPriority - (queue % QueuesPerClient));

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

    /// <summary>Adds a job and its remaining work to the totals (delta = 1) or subtracts them (delta = -1).</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        Invariant.That(job.Done < job.Iterations, "a pending job has work left");
        Count += delta;
        PausedCount += job.IsPaused ? delta : 0;
        IterationsLeft += job.IsPaused ? 0 : delta * (Int128)(job.Iterations - job.Done);
        Invariant.That(Count > 0 || IterationsLeft == 0, "without jobs, there is no work left");
    }
}
