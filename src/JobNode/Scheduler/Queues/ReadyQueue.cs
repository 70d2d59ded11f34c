using JobNode.Jobs;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler.Queues;

/// <summary>
/// The ready jobs of one client, function, length (short or long) and priority: those that <see cref="Aging"/> has made overdue,
/// then shortest remaining processing time first (SRPT), then log order. Only the best are loaded as
/// <see cref="DispatchedJob"/>s; the rest stay in a <see cref="SizeIndex"/>.
/// </summary>
/// <param name="queues">The client's queues, of which this is one.</param>
/// <param name="priority">The priority of these jobs.</param>
/// <param name="stale">The queue adds itself here when it may need a refill.</param>
internal sealed class ReadyQueue(ClientQueues queues, int priority, Queue<ReadyQueue> stale)
{
    private readonly SortedJobs _ready = new();

    /// <summary>These are apart, so that they do not hold up the others for a runner that avoids them.</summary>
    private readonly SortedJobs _rechecked = new();

    /// <summary>The long jobs that run in slow lanes, and wait for fast ones (<see cref="LaneKind"/>).</summary>
    private readonly SortedJobs _inSlowLanes = new();

    public ClientQueues ClientQueues => queues;

    /// <summary>The index of the replicated queue that holds these jobs, among others.</summary>
    public int PendingIndex => PendingQueue.IndexOf(queues.Number, priority);

    public SizeIndex Unloaded { get; } = new();

    public Aging Aging { get; } = new();

    /// <summary>Whether the queue is waiting for <see cref="LoadedJobs.Refill(JobTables)"/>.</summary>
    public bool IsStale { get; set; }

    /// <summary>The number of loaded jobs that have no lane.</summary>
    public int ReadyCount => _ready.Count + _rechecked.Count;

    /// <summary>The iterations that the jobs up to <see cref="Last"/> have left.</summary>
    public double ReadyIterations => (double)_ready.Iterations;

    /// <summary>The lowest-ranked job that any runner can take, or null.</summary>
    public DispatchedJob? Last => _ready.FindLast(_ => true);

    /// <summary>The lowest-ranked ready job that can be unloaded without losing state, or null.</summary>
    public DispatchedJob? LastUnstarted =>
        SortedJobs.Later(_ready.FindLast(job => job.IsUnstarted), _rechecked.FindLast(job => job.IsUnstarted));

    /// <summary>The next job for a lane of this kind, or null.</summary>
    public DispatchedJob? FirstFor(LaneKind kind)
    {
        DispatchedJob? first = kind.TakesRechecked ? SortedJobs.Earlier(_ready.First, _rechecked.First) : _ready.First;
        DispatchedJob? running = kind.IsSlow ? null : _inSlowLanes.First;
        return running is not null && kind.Takes(running) ? SortedJobs.Earlier(first, running) : first;
    }

    /// <summary>Adds a job that is queued, or runs in a slow lane.</summary>
    /// <returns>The place from which to <see cref="Remove"/> it.</returns>
    public SortedJobs Add(DispatchedJob job)
    {
        SortedJobs queued = job.IsRechecked ? _rechecked : _ready;
        SortedJobs place = job.Stage == Stage.Assigned ? _inSlowLanes : queued;
        place.Add(job);
        queues.OnChanged();
        MarkStale();
        return place;
    }

    public void Remove(DispatchedJob job, SortedJobs place)
    {
        place.Remove(job);
        queues.OnChanged();
        MarkStale();
    }

    /// <summary>Adds a new or resumed job without loading it.</summary>
    public void Index(in JobRecord job)
    {
        Unloaded.Add(SortKey.Of(job));
        Aging.Track(job);
        MarkStale();
    }

    /// <summary>Records iterations that were done on one of its jobs, which may make others overdue.</summary>
    public void OnProgress(DispatchedJob job, ulong iterations)
    {
        Aging.Credit(job, iterations);
        queues.Shares.OnProgress(job, iterations);
        MarkStale();
    }

    public void MarkStale()
    {
        if (!IsStale)
        {
            IsStale = true;
            stale.Enqueue(this);
        }
    }
}

/// <summary>A job's position in its <see cref="ReadyQueue"/>; lower runs first.</summary>
/// <param name="Left">Iterations left.</param>
/// <param name="Sequence">Sequence number in the replicated queue, so every leader breaks ties alike.</param>
/// <param name="IsOverdue">See <see cref="Aging"/>.</param>
internal readonly record struct SortKey(ulong Left, ulong Sequence, bool IsOverdue = false) : IComparable<SortKey>
{
    public static SortKey Of(in JobRecord job) => new(job.Iterations - job.Done, job.Sequence);

    public int CompareTo(SortKey other)
    {
        if (IsOverdue != other.IsOverdue)
        {
            return IsOverdue ? -1 : 1;
        }

        return Left != other.Left ? Left.CompareTo(other.Left) : Sequence.CompareTo(other.Sequence);
    }
}
