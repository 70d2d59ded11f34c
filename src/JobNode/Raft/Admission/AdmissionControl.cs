using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Raft.Admission;

/// <summary>
/// The one place where work is admitted: the leader checks each entry before it is logged, against all the memory and disk space
/// that its jobs will ever need. The previous entry has been applied by then, so no admitted work goes uncounted. Refused work is
/// not logged, so the voters need not agree on these rules.
/// </summary>
/// <remarks>It is called under the state lock.</remarks>
/// <param name="history">Chooses the history (pulled and cancelled jobs) to evict when the queue needs room.</param>
/// <param name="grace">Keeps the history when the room shrinks.</param>
/// <param name="protocol">Returns the log protocol that all voters support, which limits the commands that may evict.</param>
/// <param name="ownRoom">The memory that applies until the voters have reported theirs.</param>
/// <param name="maxJobs">The capacity of the state machine.</param>
internal sealed class AdmissionControl(
    EarlyEviction history, EvictionGrace grace, Func<uint> protocol, long ownRoom, int maxJobs = Limits.MaxJobs)
{
    private volatile QueueRoom _room = new(ownRoom);

    public QueueRoom Room
    {
        get => _room;
        set => _room = value;
    }

    /// <inheritdoc cref="EvictionGrace.OnElected"/>
    public void OnElected() => grace.OnElected();

    /// <summary>Whether the commands fit even if every job is new and as large as it could be. This looks up no job.</summary>
    public bool SurelyFit(JobTables tables, IReadOnlyList<Command> commands)
    {
        long bytes = 0;
        long weight = 0;
        long unpulled = tables.Queues.UnpulledCount;
        for (int i = 0; i < commands.Count; i++)
        {
            if (commands[i].NewJobSettings is not { } settings)
            {
                bytes += commands[i].AddsSender ? Table<Run>.ItemBytes : 0;
                continue;
            }

            int jobs = commands[i].Weight;
            int points = Footprint.ProofPointsOf(commands[i]);
            bytes += jobs * Footprint.MaxBytesOf(points);
            weight += jobs * (1L + points + Limits.BatchWeight);
            unpulled += jobs;
            if (settings.JobsMax > 0 && unpulled > settings.JobsMax)
            {
                return false;
            }
        }

        if (bytes == 0)
        {
            return true;
        }

        bool hasCapacity = tables.Capacity.Load + weight <= tables.Capacity.Unreserved(maxJobs);
        return hasCapacity && tables.Footprint.Bytes + bytes <= Room.Bytes;
    }

    /// <summary>Returns an eviction to log before the commands, or null if they need none or none would help.</summary>
    public Eviction? MakeRoom(JobTables tables, IReadOnlyList<Command> commands)
    {
        QueueRoom room = Room;
        if (room.Bytes == 0)
        {
            return null;
        }

        Demand[] demands = [.. Demand.Of(tables, commands).Where(demand => demand.Weight > 0)];
        if (demands.Length == 0)
        {
            return null;
        }

        // Check the limit on the number of jobs as well as the bytes. At that limit, the state machine would evict history
        // itself, but it takes cancelled jobs first, and leaves no tombstones by which to recognize their retries.
        long limit = demands.Min(demand => demand.Settings is { } job ? tables.Capacity.LimitFor(job, maxJobs) : maxJobs);
        long excessWeight = tables.Capacity.Load + demands.Sum(demand => demand.Weight) - limit;
        long excessBytes = tables.Footprint.Bytes + demands.Sum(demand => demand.Bytes) - room.Bytes;
        if (excessBytes > 0)
        {
            return FreeForJob(tables, room, excessBytes, needsRoom: true);
        }

        return excessWeight > 0
            ? Eviction.Of(history.FindAny(tables, excessWeight * EarlyEviction.MinJobBytes, protocol()), EvictionReason.Jobs)
            : null;
    }

    /// <summary>Refuses the work that does not fit. A job that the cluster already has always does.</summary>
    public AdmittedCommands Admit(JobTables tables, IReadOnlyList<Command> commands)
    {
        QueueRoom room = Room;
        var admitted = new AdmittedCommands(commands);
        long bytes = tables.Footprint.Bytes;
        long unpulled = tables.Queues.UnpulledCount;
        foreach (Demand demand in Demand.Of(tables, commands))
        {
            if (admitted.TryRefuseAfterEarlier(demand))
            {
                continue;
            }

            if (bytes + demand.Bytes > room.Bytes)
            {
                admitted.Refuse(demand, room.Shortage);
            }
            else if (demand.Settings is { JobsMax: > 0 } job && unpulled >= job.JobsMax)
            {
                admitted.Refuse(demand, Shortage.JobsMax);
            }
            else
            {
                bytes += demand.Bytes;
                unpulled += demand.Settings is null ? 0 : 1;
            }
        }

        return admitted;
    }

    /// <summary>Returns an eviction that is due although no job is waiting for it, or null.</summary>
    public Eviction? FindEviction(JobTables tables)
    {
        long bytes = tables.Footprint.Bytes;
        QueueRoom room = Room;

        // If the queue has outgrown the disks, evict as if a job were waiting. The nodes refuse jobs for a full disk themselves,
        // so no job would reach the leader to trigger this eviction.
        if (bytes > room.HardLimit && room.Reason == EvictionReason.Disk)
        {
            return Free(tables, room, bytes - room.HardLimit, needsRoom: true);
        }

        if (bytes > room.Disk && FreeOnSharedDisk(tables, room.Disk, bytes - room.Disk) is { } eviction)
        {
            return eviction;
        }

        // Evict old history down to a target 1% below the soft limit, unless the grace period keeps more. Without that slack,
        // every entry of a busy cluster would be followed by an eviction.
        long slack = room.SoftLimit / 100;
        long target = Math.Max(room.SoftLimit - slack, grace.Update(room, tables.Footprint, needsRoom: false));
        return bytes > target + slack ? Eviction.Of(history.FindOld(tables, bytes - target, protocol()), room.Reason) : null;
    }

    /// <summary>Whether the next job may be refused, and no history can be evicted for it.</summary>
    public bool IsFull(JobTables tables)
    {
        QueueRoom room = Room;
        long nextJob = Math.Clamp(room.Bytes / 100, Footprint.MaxBytesOf(proofPoints: 0), Footprint.MaxJobBytes);
        if (tables.Footprint.Bytes + nextJob <= room.Bytes)
        {
            return false;
        }

        return FreeForJob(tables, room, excessBytes: 1, needsRoom: false) is null;
    }

    private Eviction? FreeForJob(JobTables tables, QueueRoom room, long excessBytes, bool needsRoom) =>
        room.IsOwnLimit ? Free(tables, room, excessBytes, needsRoom) : FreeOnSharedDisk(tables, room.Bytes, excessBytes);

    /// <summary>
    /// Returns an eviction for disks that other programs have filled, or null. Such a shortage never evicts pulled jobs, and
    /// evicts cancelled ones only if that can make the queue fit.
    /// </summary>
    private Eviction? FreeOnSharedDisk(JobTables tables, long roomBytes, long excessBytes)
    {
        bool mayFit = tables.Footprint.Bytes - tables.Footprint.MaxFreedBy(tables.Queues.Cancelled.Count) < roomBytes;
        return mayFit ? Eviction.Of(history.FindCancelled(tables, excessBytes, protocol()), EvictionReason.Disk) : null;
    }

    /// <summary>
    /// Returns an eviction for a queue that has reached its hard limit, or null if jobs would be refused all the same. If the
    /// room has just shrunk below the queue's size, pulled jobs are spared.
    /// </summary>
    private Eviction? Free(JobTables tables, QueueRoom room, long excessBytes, bool needsRoom)
    {
        Footprint footprint = tables.Footprint;
        int cancelled = tables.Queues.Cancelled.Count;
        if (!MayFitWithout(cancelled + tables.Queues.Pulled.Count))
        {
            return null;
        }

        grace.Update(room, footprint, needsRoom);
        bool sparesResults = grace.SparesResults(room, footprint.Bytes);
        if (sparesResults && !MayFitWithout(cancelled))
        {
            return null;
        }

        Command? command = sparesResults
            ? history.FindCancelled(tables, excessBytes, protocol())
            : history.FindAny(tables, excessBytes, protocol());
        return Eviction.Of(command, room.Reason);

        bool MayFitWithout(int jobs) => footprint.Bytes - footprint.MaxFreedBy(jobs) < room.HardLimit;
    }
}
