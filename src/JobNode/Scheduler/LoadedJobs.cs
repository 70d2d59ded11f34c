using System.Runtime.InteropServices;
using JobNode.Jobs;
using JobNode.Jobs.Collections;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's working set: the assigned jobs, plus the best candidates from each replicated queue.</summary>
internal sealed class LoadedJobs
{
    private const int BlocksPerLoad = 128;

    /// <summary>By <see cref="DispatchedJob.Id"/> and by <see cref="DispatchedJob.ChainId"/>.</summary>
    private readonly Dictionary<JobId, DispatchedJob> _jobs = [];

    private readonly Dictionary<int, ClientQueues> _clients = [];
    private readonly PendingCursor _indexed = new();
    private readonly List<JobRecord> _read = [];

    /// <summary>Counts assignments; the logical clock for <see cref="ClientQueues.LastServed"/>.</summary>
    public long Served { get; private set; }

    public IEnumerable<DispatchedJob> All => _jobs.Where(entry => entry.Key == entry.Value.Id).Select(entry => entry.Value);

    public IReadOnlyCollection<ClientQueues> Clients => _clients.Values;

    /// <summary>The next long job of each client.</summary>
    public IEnumerable<DispatchedJob> NextLong =>
        _clients.Values.Select(client => client.PeekBest(hasRoomForShort: false, hasRoomForLong: true)).OfType<DispatchedJob>();

    public DispatchedJob? Find(JobId id) => _jobs.GetValueOrDefault(id);

    /// <summary>Dequeues a ready job and marks its client as the most recently served.</summary>
    public void Take(DispatchedJob job)
    {
        job.Withdraw();
        job.Client.LastServed = ++Served;
    }

    /// <summary>Adds a job without making it ready.</summary>
    public DispatchedJob Add(JobRecord pending)
    {
        var job = new DispatchedJob(pending, ClientOf(pending.Client));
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
        ClientOf(job.Client).QueueOf(SchedulingPolicy.IsShort(job.Iterations), job.Priority);

    /// <summary>
    /// Indexes new jobs and loads the best of each queue. The work per call is bounded, because the state lock is held.
    /// </summary>
    /// <returns>False if another call is needed: the smallest job may be behind a million others.</returns>
    public bool Refill(JobTables tables)
    {
        bool isDone = true;
        int[] queues = [.. tables.Pending.Used.Where(queue => tables.Pending[queue]!.Count > 0)];
        int lowWatermark = Math.Max(
            SchedulingPolicy.ReadyLowWatermark / Math.Max(1, queues.Length), SchedulingPolicy.MinReadyPerQueue);
        foreach (int queue in queues)
        {
            _read.Clear();
            isDone &= tables.ReadPending(_indexed, queue, SchedulingPolicy.JobsPerRead, _read);
            foreach (JobRecord job in _read)
            {
                QueueOf(job).Unloaded.Add(SortKey.Of(job));
            }

            (int client, int priority) = PendingQueue.KeyOf(queue);
            foreach (bool isShort in (ReadOnlySpan<bool>)[true, false])
            {
                RunQueue waiting = ClientOf(client).QueueOf(isShort, priority);
                isDone &= Load(tables, tables.Pending[queue]!, waiting, lowWatermark);
                while (waiting.TakeOverdue(tables, tables.Pending[queue]!) is { } overdue)
                {
                    Load(overdue).MakeOverdue();
                }
            }
        }

        return isDone;
    }

    private ClientQueues ClientOf(int number) =>
        CollectionsMarshal.GetValueRefOrAddDefault(_clients, number, out _) ??= new ClientQueues();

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
            queue.Unloaded.TakeSmallest(tables, pending, _read);
        }

        _read.ForEach(job => Load(job));
        _read.Clear();
        while (queue.ReadyCount > (2 * lowWatermark) + SizeIndex.BlockSize && queue.LastUnstarted is { } surplus)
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
