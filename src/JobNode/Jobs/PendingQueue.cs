using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;

namespace JobNode.Jobs;

/// <summary>
/// All pending jobs, in one FIFO queue per client and priority, so that one client's backlog of a million jobs does not slow down
/// finding another's.
/// </summary>
internal sealed class PendingQueue
{
    public const int QueuesPerClient = Limits.MaxPriority + 1;

    /// <summary>Queues are indexed by client, then by descending priority.</summary>
    public const int QueueCount = Limits.MaxClients * QueuesPerClient;

    private readonly List<LinkedListNode<Entry>?> _byIndex = [];

    /// <summary>The queues by <see cref="Entry.Version"/>, so that a reader finds new jobs without visiting all.</summary>
    private readonly LinkedList<Entry> _byVersion = [];

    /// <summary>The sum of <see cref="Entry.Hash"/>, and the <see cref="Version"/> up to which those are current.</summary>
    private (UInt128 Sum, long Version) _checksum;

    public int Count { get; private set; }

    /// <summary>The number of paused jobs. They stay in their queues, tagged as hidden.</summary>
    public int PausedCount { get; private set; }

    /// <summary>Iterations remaining as of the latest checkpoints, excluding paused jobs.</summary>
    public Int128 IterationsLeft { get; private set; }

    /// <summary>
    /// The sequence number at which new queues start: past the end of every removed queue, so that cursors stay valid when a
    /// client's number is reused.
    /// </summary>
    public ulong FirstSequence { get; set; }

    /// <summary>Counts appends on this node. It is not replicated.</summary>
    public long Version { get; private set; }

    /// <summary>The indexes of all queues that exist, in no particular order.</summary>
    public IEnumerable<int> Used => _byVersion.Select(entry => entry.Index);

    /// <summary>No queue has this index or a higher one.</summary>
    public int IndexLimit => _byIndex.Count;

    /// <summary>The queue at an index, or null if it does not exist.</summary>
    public SequenceQueue? this[int queue] => queue < _byIndex.Count ? _byIndex[queue]?.Value.Jobs : null;

    public static int IndexOf(int clientNumber, int priority) => (clientNumber * QueuesPerClient) + Limits.MaxPriority - priority;

    public static int IndexOf(in JobRecord job) => IndexOf(job.ClientNumber, job.Priority);

    public static int ClientOf(int queue) => queue / QueuesPerClient;

    /// <summary>Returns the indexes of the queues that were created or appended to after a <see cref="Version"/>.</summary>
    public IEnumerable<int> ChangedSince(long version)
    {
        for (LinkedListNode<Entry>? node = _byVersion.Last; node?.Value.Version > version; node = node.Previous)
        {
            yield return node.Value.Index;
        }
    }

    /// <summary>Returns the sum of the queues' hashes. Hashes only the queues that have changed since the last call.</summary>
    public UInt128 UpdateChecksum()
    {
        foreach (int queue in ChangedSince(_checksum.Version))
        {
            ref Entry entry = ref _byIndex[queue]!.ValueRef;
            UInt128 hash = QueueIndex.Hash(queue, entry.Jobs);
            _checksum.Sum += hash - entry.Hash;
            entry.Hash = hash;
        }

        _checksum.Version = Version;
        return _checksum.Sum;
    }

    public SequenceQueue GetOrCreate(int queue)
    {
        while (_byIndex.Count <= queue)
        {
            _byIndex.Add(null);
        }

        if (_byIndex[queue] is null)
        {
            Version++;
            _byIndex[queue] = _byVersion.AddLast(new Entry(queue, new SequenceQueue(), Version));
            this[queue]!.BeginRestore(FirstSequence, FirstSequence);
        }

        return this[queue]!;
    }

    public SequenceQueue QueueOf(in JobRecord job) => GetOrCreate(IndexOf(job));

    /// <summary>Records that a job was appended to its queue.</summary>
    public void OnAppended(in JobRecord job)
    {
        LinkedListNode<Entry> node = _byIndex[IndexOf(job)]!;
        Version++;
        node.ValueRef.Version = Version;
        _byVersion.Remove(node);
        _byVersion.AddLast(node);
    }

    /// <summary>Removes the queues of a client without jobs.</summary>
    public void RemoveClient(int clientNumber)
    {
        for (int queue = clientNumber * QueuesPerClient; queue < (clientNumber + 1) * QueuesPerClient; queue++)
        {
            if (this[queue] is { } jobs)
            {
                FirstSequence = Math.Max(FirstSequence, jobs.Next);
                _checksum.Sum -= _byIndex[queue]!.Value.Hash;
                _byVersion.Remove(_byIndex[queue]!);
                _byIndex[queue] = null;
            }
        }
    }

    /// <summary>Adds a job and its remaining work to the totals (delta = 1) or subtracts them (delta = -1).</summary>
    public void UpdateCounts(in JobRecord job, int delta)
    {
        Invariant.That(job.Done < job.Iterations, "a pending job has work left");
        Count += delta;
        if (job.IsPaused)
        {
            PausedCount += delta;
        }
        else
        {
            IterationsLeft += delta * (Int128)(job.Iterations - job.Done);
        }

        Invariant.That(Count > 0 || IterationsLeft == 0, "without jobs, there is no work left");
    }

    private record struct Entry(int Index, SequenceQueue Jobs, long Version, UInt128 Hash = default);
}
