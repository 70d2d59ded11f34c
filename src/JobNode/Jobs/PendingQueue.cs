using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>
/// All pending jobs. There is a first-in-first-out queue for each client and priority, so that a client's jobs can be found
/// even if another client has a million of them.
/// </summary>
internal sealed class PendingQueue
{
    /// <summary>Number of queues, which are ordered by client, then from the highest priority to the lowest.</summary>
    public const int QueueCount = Limits.ClientsMax * PerClient;

    private const int PerClient = Limits.PriorityMax + 1;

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

    public static int NumberOf(in JobRecord job) => (job.Client * PerClient) + Limits.PriorityMax - job.Priority;

    public static (int Client, int Priority) OwnerOf(int queue) =>
        (queue / PerClient, Limits.PriorityMax - (queue % PerClient));

    /// <summary>Returns the queue with this number, and creates it if necessary.</summary>
    public SequenceQueue Open(int queue)
    {
        if (_queues[queue] is null)
        {
            _queues[queue] = new SequenceQueue();
            _used.Add(queue);
        }

        return _queues[queue]!;
    }

    public SequenceQueue Of(in JobRecord job) => Open(NumberOf(job));

    /// <summary>Counts a job and its work: 1 adds it, and -1 takes it out.</summary>
    public void CountIn(in JobRecord job, int change)
    {
        Invariant.That(job.Done < job.Iterations, "a pending job has work left");
        Count += change;
        PausedCount += job.IsPaused ? change : 0;
        IterationsLeft += job.IsPaused ? 0 : change * (Int128)(job.Iterations - job.Done);
        Invariant.That(Count > 0 || IterationsLeft == 0, "without jobs, there is no work left");
    }
}
