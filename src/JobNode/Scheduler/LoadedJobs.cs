using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's working set: the assigned jobs, plus the best candidates from each replicated queue.</summary>
internal sealed class LoadedJobs
{
    private const int BlocksPerLoad = 128;
    private const int ClientsPerRefill = 256;

    /// <summary>By <see cref="DispatchedJob.Id"/> and by <see cref="DispatchedJob.ChainId"/>.</summary>
    private readonly Dictionary<JobId, DispatchedJob> _jobs = [];

    private readonly Dictionary<(int Number, HashKind Function), ClientQueues> _clients = [];
    private readonly FairShares[] _shares = [.. HashFunction.All.Select(_ => new FairShares())];
    private readonly PendingCursor _indexed = new();
    private readonly List<JobRecord> _read = [];

    /// <summary>The clients whose queues may need a refill. The others are not visited, however many there are.</summary>
    private readonly Queue<ClientQueues> _stale = [];

    /// <summary>The <see cref="PendingQueue.Version"/> at the last refill.</summary>
    private long _version;

    /// <summary>Counts assignments; the logical clock for <see cref="ClientQueues.LastServed"/>.</summary>
    public long Served { get; private set; }

    public IEnumerable<DispatchedJob> All => _jobs.Where(entry => entry.Key == entry.Value.Id).Select(entry => entry.Value);

    public FairShares SharesOf(HashFunction function) => _shares[function.Index];

    /// <summary>The long job that would get the next free lane of a function, or null.</summary>
    public DispatchedJob? NextLong(HashFunction function) =>
        SharesOf(function).Peek(hasRoomForShort: false, hasRoomForLong: true);

    public DispatchedJob? Find(JobId id) => _jobs.GetValueOrDefault(id);

    /// <summary>Dequeues a ready job and marks its client as the most recently served.</summary>
    public void Take(DispatchedJob job)
    {
        job.Client.LastServed = ++Served;
        job.Withdraw();
    }

    /// <summary>Adds a job without making it ready.</summary>
    public DispatchedJob Add(JobRecord pending)
    {
        var job = new DispatchedJob(pending, ClientOf(pending.Client, pending.Function));
        _jobs.Add(job.Id, job);
        return job;
    }

    public void Remove(DispatchedJob job)
    {
        _jobs.Remove(job.Id);
        _jobs.Remove(job.ChainId);
    }

    /// <summary>Re-adds a removed job, rolled back and with a new <see cref="DispatchedJob.ChainId"/>.</summary>
    public void Restart(DispatchedJob job)
    {
        job.Restart();
        _jobs.Add(job.Id, job);
        _jobs.Add(job.ChainId, job);
    }

    /// <summary>Indexes a job again, because it may have been paused, and so skipped, when the cursor passed it.</summary>
    public void Reindex(in JobRecord pending)
    {
        if (!pending.IsPaused && pending.Sequence < _indexed[PendingQueue.IndexOf(pending)])
        {
            QueueOf(pending).Unloaded.Add(SortKey.Of(pending));
        }
    }

    public RunQueue QueueOf(in JobRecord job) =>
        ClientOf(job.Client, job.Function).QueueOf(SchedulingPolicy.IsShort(job.Iterations, job.Function), job.Priority);

    /// <summary>
    /// Indexes new jobs and loads the best of each queue. The work per call is bounded, because the state lock is held.
    /// </summary>
    /// <returns>False if another call is needed: the smallest job may be behind a million others.</returns>
    public bool Refill(JobTables tables)
    {
        foreach (int queue in tables.Pending.ChangedSince(_version))
        {
            // The refill of any of a client's functions indexes all of its new jobs.
            OnChanged(ClientOf(PendingQueue.ClientOf(queue), HashKind.Sha512));
        }

        _version = tables.Pending.Version;
        bool isDone = _stale.Count <= ClientsPerRefill;
        for (int left = Math.Min(_stale.Count, ClientsPerRefill); left > 0; left--)
        {
            ClientQueues client = _stale.Dequeue();
            client.IsStale = false;

            // A client that keeps many jobs in flight needs as many ready ones, however many clients are idle.
            int lowWatermark = Math.Clamp(
                (SchedulingPolicy.ReadyLowWatermark / _clients.Count) + (2 * client.Assigned),
                SchedulingPolicy.MinReadyPerQueue,
                SchedulingPolicy.ReadyLowWatermark);
            for (int priority = 0; priority <= Limits.MaxPriority; priority++)
            {
                if (!Refill(tables, client, priority, lowWatermark))
                {
                    OnChanged(client);
                    isDone = false;
                }
            }
        }

        return isDone;
    }

    private bool Refill(JobTables tables, ClientQueues client, int priority, int lowWatermark)
    {
        int queue = PendingQueue.IndexOf(client.Number, priority);
        if (tables.Pending[queue] is not { Count: > 0 } pending)
        {
            return true;
        }

        _read.Clear();
        bool isDone = tables.ReadPending(_indexed, queue, SchedulingPolicy.JobsPerRead, _read);
        foreach (JobRecord job in _read)
        {
            ClientQueues owner = job.Function == client.Function.Kind ? client : ClientOf(job.Client, job.Function);
            owner.QueueOf(SchedulingPolicy.IsShort(job.Iterations, job.Function), priority).Unloaded.Add(SortKey.Of(job));
            if (owner != client)
            {
                OnChanged(owner);
                isDone = false;
            }
        }

        foreach (bool isShort in (ReadOnlySpan<bool>)[true, false])
        {
            if (client.FindQueue(isShort, priority) is { } waiting)
            {
                isDone &= Load(tables, pending, waiting, lowWatermark);
                while (waiting.TakeOverdue(tables, pending) is { } overdue)
                {
                    Load(overdue).MakeOverdue();
                }
            }
        }

        return isDone;
    }

    private ClientQueues ClientOf(int number, HashKind function) =>
        CollectionsMarshal.GetValueRefOrAddDefault(_clients, (number, function), out _)
            ??= new ClientQueues(number, HashFunction.Of(function), OnChanged);

    private void OnChanged(ClientQueues client)
    {
        if (!client.IsStale)
        {
            client.IsStale = true;
            _stale.Enqueue(client);
        }

        SharesOf(client.Function).OnChanged(client);
    }

    /// <summary>
    /// Loads jobs while the queue is below its low watermark or they outrank a ready job, then unloads the surplus.
    /// </summary>
    private bool Load(JobTables tables, SequenceQueue pending, RunQueue queue, int lowWatermark)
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

        _read.ForEach(job => Load(job));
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
