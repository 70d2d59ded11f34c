using System.Runtime.InteropServices;
using JobNode.Jobs;
using JobNode.Jobs.Collections;

namespace JobNode.Scheduler;

/// <summary>
/// The jobs that the dispatcher knows: those that workers have, and the next ones of each queue in the replicated state.
/// </summary>
internal sealed class LoadedJobs
{
    private const int BlocksPerLoad = 128;

    /// <summary>By <see cref="DispatchedJob.Id"/> and by <see cref="DispatchedJob.ChainId"/>.</summary>
    private readonly Dictionary<JobId, DispatchedJob> _jobs = [];

    private readonly Dictionary<int, ClientQueues> _clients = [];
    private readonly PendingCursor _indexed = new();
    private readonly List<JobRecord> _read = [];

    /// <summary>Number of times that a client was served.</summary>
    public long Served { get; private set; }

    public IEnumerable<DispatchedJob> All => _jobs.Where(known => known.Key == known.Value.Id).Select(known => known.Value);

    public IReadOnlyCollection<ClientQueues> Clients => _clients.Values;

    /// <summary>The next long job of each client.</summary>
    public IEnumerable<DispatchedJob> NextLong =>
        _clients.Values.Select(client => client.PeekBest(hasRoomForShort: false, hasRoomForLong: true)).OfType<DispatchedJob>();

    public DispatchedJob? Find(JobId id) => _jobs.GetValueOrDefault(id);

    /// <summary>Takes the next job of a client, which is then the last to get another turn.</summary>
    public void Take(DispatchedJob job)
    {
        job.Withdraw();
        job.Client.LastServed = ++Served;
    }

    /// <summary>Adds a job, which is not ready yet.</summary>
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

    /// <summary>Adds a job that was removed, with a new <see cref="DispatchedJob.ChainId"/>.</summary>
    public void Restart(DispatchedJob job)
    {
        job.Restart();
        _jobs.Add(job.Id, job);
        _jobs.Add(job.ChainId, job);
    }

    /// <summary>Indexes this job again, because it may have been paused when its place was read.</summary>
    public void Reindex(in JobRecord pending)
    {
        if (!pending.IsPaused && pending.Sequence < _indexed[PendingQueue.IndexOf(pending)])
        {
            QueueOf(pending).Unloaded.Add(SortKey.Of(pending));
        }
    }

    public RunQueue QueueOf(in JobRecord job) => ClientOf(job.Client).QueueOf(SchedulingPolicy.IsShort(job.Iterations), job.Priority);

    /// <summary>Indexes new jobs, and loads the best ones of each queue, in parts because the state is locked.</summary>
    /// <returns>False if it must continue, because the smallest job may be behind a million others.</returns>
    public bool Refill(JobTables tables)
    {
        bool isDone = true;
        int[] queues = [.. tables.Pending.Used.Where(queue => tables.Pending[queue]!.Count > 0)];
        int lowWatermark = Math.Max(SchedulingPolicy.ReadyLowWatermark / Math.Max(1, queues.Length), SchedulingPolicy.MinReadyPerQueue);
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

    private ClientQueues ClientOf(int number) => CollectionsMarshal.GetValueRefOrAddDefault(_clients, number, out _) ??= new ClientQueues();

    /// <summary>Loads jobs while few are ready, or while they go before a ready one, and unloads what is then too much.</summary>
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
