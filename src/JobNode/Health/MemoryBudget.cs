using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>
/// Works out how much of <c>--max-memory</c> is left for the queue: room = limit − overhead. The overhead is all else that the
/// process holds, such as code and connections, and the allowance for snapshots.
/// </summary>
/// <remarks>
/// A reading of the process's memory includes garbage, which must neither evict history nor refuse a job. So a reading may lower
/// the overhead at any time, but raise it only by what has lasted from one collection to the next.
/// </remarks>
internal sealed class MemoryBudget(
    RaftLog log,
    ReplicatedJobs jobs,
    FrozenStates frozen,
    VoterSet voters,
    ClusterView view,
    DataDirectory directory,
    NodeOptions options,
    TimeProvider time) : IFaultSource
{
    /// <summary>
    /// The fraction of the limit above which a garbage collection is forced, to measure how much memory is really in use.
    /// </summary>
    private const double CollectAbove = 0.95;

    /// <summary>The time between two such collections, as a multiple of the last one's pause.</summary>
    private const int PausesBetweenCollections = 100;

    private readonly MemoryShares _shares = MemoryShares.Of(options);
    private readonly MemoryTrimmer _trimmer = new(log, time);
    private long _measuredOverhead;

    /// <summary>The lowest overhead that was read since the last collection.</summary>
    private long _lowestReading;
    private long _nextCollectionAt = long.MinValue;

    public long Limit => _shares.Limit;

    /// <summary>The room is negative if the process exceeds its limit even without jobs.</summary>
    public long Room => Math.Min(_shares.UsualRoom, Limit - Volatile.Read(ref _measuredOverhead));

    /// <summary>Whether the queue exceeded <see cref="Room"/> at the last sample.</summary>
    public bool IsLow { get; private set; }

    /// <summary>Whether the process holds so much free memory that returning it is worth a long pause. A queue that is full of
    /// history stays near the limit for good, so merely reaching it is no reason.</summary>
    private bool IsFarExceeded => Environment.WorkingSet > 1.1 * Limit;

    public void DeclareFaults(NodeConditions conditions)
    {
        conditions.Measure(ConditionKind.MemoryLow, () => voters.IsVoter ? FindShortage() : null);
        conditions.Measure(ConditionKind.WorkerMemoryLow, () => voters.IsVoter ? null : FindShortage());
    }

    /// <summary>Call this about once a second.</summary>
    public void Sample()
    {
        // Jobs that are being loaded are not in the queue yet, and would count as overhead.
        if (options.OwnsProcess && !log.IsLoading)
        {
            Volatile.Write(ref _measuredOverhead, MeasureOverhead());
        }

        jobs.Room = Room;
        IsLow = jobs.Read(tables => tables.Footprint.Bytes) > Room;
        if (options.OwnsProcess)
        {
            _trimmer.Tick(jobs.Read(tables => tables.Jobs.Count), isMemoryLow: IsFarExceeded);
        }
    }

    /// <summary>
    /// Describes this node's memory shortage, or returns null if there is none. The leader's report counts too: the leader
    /// refuses jobs before the queue exceeds a voter's room, so only it knows that the queue is full.
    /// </summary>
    private string? FindShortage()
    {
        Member? reported = view.Report?.FindMember(directory.NodeId);
        return IsLow || reported is { MemoryLow: true }
            ? $"jobnode has reached its memory limit of {Limit >> 20} MiB (--max-memory), so {DescribeEffect(reported)}"
            : null;
    }

    private string DescribeEffect(Member? reported)
    {
        if (!voters.IsVoter)
        {
            return "this node refuses new jobs. Send them to another one.";
        }

        if (reported is { MemoryLow: false })
        {
            return "the next job will evict the oldest pulled or cancelled jobs. To keep them, give it more memory.";
        }

        return IsLow && view.Report is { Pulled: > 0 }
            ? "new jobs are refused. Give it more memory, or shorten the retention. After ten minutes, a new job evicts pulled "
                + "jobs if that makes room for it."
            : "new jobs are refused.";
    }

    private long MeasureOverhead()
    {
        (long queue, long overhead) = Read();
        _lowestReading = Math.Min(_lowestReading, overhead);
        long startedAt = time.GetTimestamp();
        if (queue + overhead <= CollectAbove * Limit || startedAt < _nextCollectionAt)
        {
            return Math.Min(overhead, _measuredOverhead);
        }

        GC.Collect();
        _nextCollectionAt = startedAt + (PausesBetweenCollections * (time.GetTimestamp() - startedAt));
        long lowestBefore = _lowestReading;
        _lowestReading = Read().Overhead;
        return Math.Min(lowestBefore, _lowestReading);
    }

    /// <summary>Leaves out the free space in the heap, which new jobs reuse first.</summary>
    private (long Queue, long Overhead) Read()
    {
        long freeHeap = GC.GetGCMemoryInfo().TotalCommittedBytes - GC.GetTotalMemory(forceFullCollection: false);
        (long queue, long allocated) =
            jobs.Read(tables => (tables.Footprint.Bytes, tables.Footprint.AllocatedBytes + frozen.SavedBytes));
        return (queue, Math.Max(0, Environment.WorkingSet - freeHeap - allocated) + _shares.SnapshotAllowance);
    }
}
