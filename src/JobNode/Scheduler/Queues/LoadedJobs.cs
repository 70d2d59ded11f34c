using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Collections;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler.Queues;

/// <summary>The dispatcher's working set: the assigned jobs, plus the best candidates from each replicated queue.</summary>
internal sealed class LoadedJobs
{
    private const int BlocksPerLoad = 128;
    private const int QueuesPerRefill = 256;
    private const int JobsPerRefill = 4 * SchedulingPolicy.JobsPerRead;

    /// <summary>The jobs, by <see cref="DispatchedJob.Id"/> and by <see cref="DispatchedJob.ChainId"/>.</summary>
    private readonly Dictionary<JobId, DispatchedJob> _jobs = [];

    /// <summary>The shares, by <see cref="KindOf"/>.</summary>
    private readonly FairShares[] _shares =
        [.. HashFunction.All.SelectMany(function => (FairShares[])[new(function, isShort: false), new(function, isShort: true)])];

    /// <summary>The clients' queues, by <see cref="KeyOf"/>.</summary>
    private readonly Dictionary<int, ClientQueues> _clients = [];
    private readonly PendingCursor _indexed = new();
    private readonly List<JobRecord> _read = [];

    /// <summary>The replicated queues that may have jobs beyond <see cref="_indexed"/>, in turn order and as a set.</summary>
    private readonly (Queue<int> Order, HashSet<int> Members) _unindexed = ([], []);

    /// <summary>The queues that may need a refill. The others are not visited, however many there are.</summary>
    private readonly Queue<ReadyQueue> _stale = [];

    /// <summary>The <see cref="PendingQueue.Version"/> at the last refill.</summary>
    private long _version;

    /// <summary>Applies to the jobs that are added from now on.</summary>
    public RecheckRule Recheck { get; set; } = RecheckRule.Never;

    /// <summary>Reads <see cref="Continuation.ChainLengthOf"/>, for a job with a proof.</summary>
    public Func<JobRecord, UInt128> ReadChainLength { get; init; } = job => job.Iterations;

    public IEnumerable<DispatchedJob> All => _jobs.Where(entry => entry.Key == entry.Value.Id).Select(entry => entry.Value);

    /// <summary>The number of unfinished jobs that are not paused, whether loaded or not, as of the last refill.</summary>
    public int Runnable { get; private set; }

    /// <summary>The iterations that runners have reported, but that are not in the log yet.</summary>
    public double UnsavedIterations => _shares.Sum(shares => (double)shares.UnsavedIterations);

    /// <summary>Below this many ready jobs, more are loaded from the replicated state.</summary>
    public int ReadyLowWatermark { get; set; } = SchedulingPolicy.ReadyLowWatermark;

    public FairShares SharesOf(HashFunction function, bool isShort) => _shares[KindOf(function, isShort)];

    /// <summary>Whether a job of this function waits for a fast lane. A queue that a pass has emptied is stale.</summary>
    public bool HasWaiting(HashFunction function) =>
        SharesOf(function, isShort: true).Peek(LaneKind.Fast) is not null
        || SharesOf(function, isShort: false).Peek(LaneKind.Fast) is not null
        || _stale.Any(queue => queue.ClientQueues.Function == function && queue.Unloaded.Min is not null);

    public Preemption PreemptionOf(HashFunction function) => SharesOf(function, isShort: false).Preemption;

    public DispatchedJob? Find(JobId id) => _jobs.TryGetValue(id, out DispatchedJob? job) ? job : null;

    /// <summary>Returns a client's jobs that have made progress since their last checkpoint, without visiting others.</summary>
    public IEnumerable<DispatchedJob> UnsavedOf(int clientNumber) => Enumerable.Range(0, _shares.Length)
        .SelectMany(kind => _clients.GetValueOrDefault(KeyOf(clientNumber, kind))?.Unsaved ?? []);

    /// <summary>Adds a job without making it ready.</summary>
    public DispatchedJob Add(JobRecord pending)
    {
        ClientQueues owner = OwnerOf(pending);
        UInt128 length = pending.HasProof ? ReadChainLength(pending) : pending.Iterations;
        var job = new DispatchedJob(pending, owner)
        {
            ChainLength = length,
            IsRechecked = Recheck.Covers(length, owner.Function),
        };
        _jobs.Add(job.Id, job);
        return job;
    }

    public void Remove(DispatchedJob job)
    {
        job.ClientQueues.RemoveUnsaved(job);
        _jobs.Remove(job.Id);
        if (job.ChainId != job.Id)
        {
            _jobs.Remove(job.ChainId);
        }
    }

    /// <summary>Re-adds a removed job, rolled back and with a new <see cref="DispatchedJob.ChainId"/>.</summary>
    public void RestartBefore(string node, DispatchedJob job)
    {
        job.RestartBefore(node);
        _jobs.Add(job.Id, job);
        _jobs.Add(job.ChainId, job);
    }

    /// <summary>Indexes a job again, because it may have been paused, and so skipped, when a cursor passed it.</summary>
    public void Reindex(in JobRecord pending)
    {
        if (pending.IsPaused)
        {
            return;
        }

        if (pending.Sequence < _indexed[PendingQueue.IndexOf(pending)])
        {
            OwnerOf(pending).QueueOf(pending.Priority).Index(pending);
        }
        else
        {
            MarkUnindexed(PendingQueue.IndexOf(pending));
        }
    }

    /// <summary>
    /// Indexes new jobs and loads the best of each queue. The work per call is bounded, because the state lock is held.
    /// </summary>
    /// <returns>False if another call is needed: the smallest job may be behind a million others.</returns>
    public bool Refill(JobTables tables)
    {
        Runnable = tables.Queues.Pending.Count - tables.Queues.Pending.PausedCount;
        IndexNewJobs(tables);
        for (int left = Math.Min(_stale.Count, QueuesPerRefill); left > 0; left--)
        {
            ReadyQueue queue = _stale.Dequeue();
            bool isDone = true;
            if (tables.Queues.Pending[queue.PendingIndex] is { } pending)
            {
                isDone = Refill(tables, pending, queue);
            }

            queue.IsStale = false;
            if (!isDone)
            {
                queue.MarkStale();
            }
        }

        return _unindexed.Order.Count + _stale.Count == 0;
    }

    private static int KindOf(HashFunction function, bool isShort) => (2 * function.Index) + (isShort ? 1 : 0);

    private int KeyOf(int clientNumber, int kind) => (clientNumber * _shares.Length) + kind;

    private ClientQueues OwnerOf(in JobRecord job)
    {
        int kind = KindOf(HashFunction.Of(job.Function), SchedulingPolicy.IsShort(job.Iterations, job.Function));
        int key = KeyOf(job.ClientNumber, kind);
        ref ClientQueues? queues = ref CollectionsMarshal.GetValueRefOrAddDefault(_clients, key, out _);
        queues ??= new ClientQueues(job.ClientNumber, _shares[kind], _stale);
        return queues;
    }

    private void MarkUnindexed(int queue)
    {
        if (_unindexed.Members.Add(queue))
        {
            _unindexed.Order.Enqueue(queue);
        }
    }

    private void IndexNewJobs(JobTables tables)
    {
        foreach (int queue in tables.Queues.Pending.ChangedSince(_version))
        {
            MarkUnindexed(queue);
        }

        _version = tables.Queues.Pending.Version;
        for (int left = JobsPerRefill; left > 0 && _unindexed.Order.TryDequeue(out int queue); left -= 1 + _read.Count)
        {
            _unindexed.Members.Remove(queue);
            _read.Clear();
            if (tables.Queues.Pending[queue] is { Count: > 0 }
                && !tables.Queues.ReadPending(_indexed, queue, SchedulingPolicy.JobsPerRead, _read))
            {
                MarkUnindexed(queue);
            }

            foreach (ref readonly JobRecord job in CollectionsMarshal.AsSpan(_read))
            {
                OwnerOf(job).QueueOf(job.Priority).Index(job);
            }
        }
    }

    private bool Refill(JobTables tables, SequenceQueue pending, ReadyQueue queue)
    {
        // A client that keeps many jobs in flight needs as many ready ones, however many clients are idle.
        int lowWatermark = Math.Clamp(
            (ReadyLowWatermark / _clients.Count) + (2 * queue.ClientQueues.Assigned),
            SchedulingPolicy.MinReadyPerQueue,
            ReadyLowWatermark);
        bool isDone = Load(tables, pending, queue, lowWatermark);
        _read.Clear();
        isDone &= queue.Aging.TakeOverdue(tables, pending, queue.ClientQueues, _read);
        foreach (ref readonly JobRecord overdue in CollectionsMarshal.AsSpan(_read))
        {
            Load(overdue).MakeOverdue();
        }

        return isDone;
    }

    /// <summary>
    /// Loads jobs while the queue is below its low watermark or they outrank a ready job, then unloads the surplus.
    /// </summary>
    private bool Load(JobTables tables, SequenceQueue pending, ReadyQueue queue, int lowWatermark)
    {
        if (queue.Unloaded.Min is null)
        {
            return true;
        }

        _read.Clear();
        SortKey last = queue.LastUnstarted?.ReadyKey ?? default;
        for (int blocks = 0; blocks < BlocksPerLoad && _read.Count < lowWatermark && IsWanted(); blocks++)
        {
            queue.Unloaded.TakeSmallest(tables, pending, _read, lowWatermark);
        }

        foreach (ref readonly JobRecord job in CollectionsMarshal.AsSpan(_read))
        {
            Load(job);
        }

        _read.Clear();
        while (queue.ReadyCount > 2 * lowWatermark && queue.LastUnstarted is { } surplus)
        {
            surplus.Withdraw();
            Remove(surplus);
            queue.Unloaded.Add(surplus.Key);
        }

        return !IsWanted();

        bool IsWanted() =>
            queue.Unloaded.Min is { } next && (queue.ReadyCount + _read.Count < lowWatermark || next.CompareTo(last) < 0);
    }

    private DispatchedJob Load(in JobRecord pending)
    {
        if (Find(new JobId(pending.Id)) is not { } job)
        {
            job = Add(pending);
            job.MakeReady();
        }

        return job;
    }
}
