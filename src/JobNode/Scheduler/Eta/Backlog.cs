using System.Numerics;
using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Scheduler.Eta;

/// <summary>
/// Collects all pending jobs for the ETA simulation, in small batches, because each read holds the state lock. In a large
/// backlog, jobs of similar size in the same queue are merged into one <see cref="JobGroup"/>.
/// </summary>
/// <param name="startedJobs">The long jobs that the dispatcher has started.</param>
internal sealed class Backlog(IReadOnlyDictionary<JobId, StartedJob> startedJobs)
{
    /// <summary>This keeps each read under the lock below a millisecond.</summary>
    private const int JobsPerRead = 4_096;

    /// <summary>Simulating this many groups takes a few milliseconds.</summary>
    private const int MaxGroups = 10_000;

    private readonly Dictionary<(int Queue, int Size), List<JobGroup>> _groups = [];

    /// <summary>Shorter jobs start first, so this spares most of a long queue the lookup among the started ones.</summary>
    private readonly ulong _longestStarted = startedJobs.Values.Select(job => job.Iterations).DefaultIfEmpty().Max();

    /// <summary>The indexes of the queues that have jobs, among the first <see cref="_listed"/>.</summary>
    private readonly List<int> _queues = [];
    private int _listed;
    private bool _isListed;
    private int _queueIndex;
    private ulong _sequence;
    private int _jobsPerGroup;

    /// <summary>Caches the last lookup, because consecutive jobs usually have the same key.</summary>
    private ((int Queue, int Size) Key, List<JobGroup> Groups) _last = ((-1, 0), []);

    public RecheckRule Recheck { get; init; } = RecheckRule.Never;

    /// <summary>
    /// See <see cref="DispatcherSnapshot.WideLanes"/>. Groups for all lanes would double the leader's CPU time in a large fleet.
    /// </summary>
    public long WideLanes { get; init; }

    /// <summary>The groups are valid only after <see cref="Read"/> has returned false.</summary>
    public IReadOnlyCollection<JobGroup> Groups => field ??= [.. _groups.Values.SelectMany(groups => groups)];

    /// <summary>The log's clock at the last read.</summary>
    public long TimeMs { get; private set; }

    /// <summary>Reads the next batch of jobs.</summary>
    /// <returns>False once all jobs have been read.</returns>
    public bool Read(JobTables tables)
    {
        TimeMs = tables.LastTimeMs;
        int left = JobsPerRead;
        for (; !_isListed && left > 0; left--)
        {
            if (tables.Queues.Pending[_listed] is { Count: > 0 })
            {
                _queues.Add(_listed);
            }

            _listed++;
            _isListed = _listed >= tables.Queues.Pending.IndexLimit;
        }

        _jobsPerGroup = Math.Max(_jobsPerGroup, 1 + (tables.Queues.Pending.Count / MaxGroups));
        for (; left > 0 && _queueIndex < _queues.Count; left--)
        {
            // Skip paused jobs: they occupy no lane and have no ETA. The queue may have been removed since the last read.
            if (tables.Queues.Pending[_queues[_queueIndex]] is { } queue
                && queue.TryNext(_sequence, out ulong sequence, out int slot, skipHidden: true))
            {
                _sequence = sequence + 1;
                Add(tables, tables.Jobs[slot], queue.Count);
            }
            else
            {
                _queueIndex++;
                _sequence = 0;
            }
        }

        return !_isListed || _queueIndex < _queues.Count;
    }

    /// <summary>
    /// Returns a job's queue and class, by function and size. Classes are about 1% wide, and widen with the number of queues
    /// to bound their total.
    /// </summary>
    public (int Queue, int Size) KeyOf(in JobRecord job)
    {
        const int MantissaBits = 52;
        int bits = Math.Max(0, 7 - (BitOperations.Log2((uint)_queues.Count) * 2 / 3));
        int size = (int)(BitConverter.DoubleToInt64Bits(job.Iterations) >> (MantissaBits - bits));
        size = (size * HashFunction.All.Count) + (int)job.Function;
        return (PendingQueue.IndexOf(job), SchedulingPolicy.IsShort(job.Iterations, job.Function) ? -size : size);
    }

    /// <summary>Finds the group that contains a job, or null if the job arrived after the read.</summary>
    /// <param name="key">See <see cref="KeyOf"/>.</param>
    /// <param name="sequence">The job's sequence number in its queue.</param>
    public JobGroup? Find((int Queue, int Size) key, ulong sequence)
    {
        if (!_groups.TryGetValue(key, out List<JobGroup>? groups))
        {
            return null;
        }

        int low = 0;
        int high = groups.Count;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (groups[middle].LastSequence < sequence)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return low < groups.Count && groups[low].FirstSequence <= sequence ? groups[low] : null;
    }

    /// <summary>
    /// Short jobs of mixed sizes share a group, because they run in size order. A group of long jobs occupies a single lane, so
    /// these are merged only if their queue is long, and each wide lane still gets several groups.
    /// </summary>
    private bool HasRoom(JobGroup group, int queued) => group.IsShort
        ? group.Run.Jobs < _jobsPerGroup
        : group.Jobs < Math.Min(_jobsPerGroup, 1 + ((long)queued * _queues.Count / (4 * Math.Max(MaxGroups, WideLanes))));

    private void Add(JobTables tables, in JobRecord job, int queued)
    {
        (int Queue, int Size) key = KeyOf(job);
        if (key != _last.Key)
        {
            ref List<JobGroup>? listed = ref CollectionsMarshal.GetValueRefOrAddDefault(_groups, key, out _);
            listed ??= [];
            _last = (key, listed);
        }

        StartedJob started = default;
        bool isStarted = !SchedulingPolicy.IsShort(job.Iterations, job.Function)
            && job.Iterations <= _longestStarted
            && startedJobs.TryGetValue(new JobId(job.Id), out started);
        bool isUnstarted = !isStarted && job.Done == 1;
        List<JobGroup> groups = _last.Groups;
        if (isUnstarted && groups is [.., { IsOpen: true } last] && last.Rank == job.GlobalPriority && HasRoom(last, queued))
        {
            last.Add(job);
            return;
        }

        groups.Add(new JobGroup(job, isStarted ? started.Left : job.Iterations - job.Done)
        {
            Key = key,
            IsOpen = isUnstarted,
            Passes = Recheck.Covers(tables, job) ? 2 : 1,
            IsOverdue = started.IsOverdue,
            Slowdown = started.Slowdown,
            UrgentSeconds = started.UrgentSeconds,
        });
    }
}
