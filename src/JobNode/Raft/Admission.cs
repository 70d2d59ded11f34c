using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Raft;

/// <summary>
/// The one place where work is admitted: the leader checks each entry before it is logged, against all the memory and disk space
/// that its jobs will ever need. The previous entry has been applied by then, so no admitted work goes uncounted. Refused work is
/// not logged, so the voters need not agree on these rules.
/// </summary>
/// <remarks>It is called under the state lock.</remarks>
/// <param name="history">Makes room.</param>
/// <param name="protocol">Returns the voters' protocol, which limits the commands that may do that.</param>
/// <param name="ownRoom">The memory that applies until the voters have reported theirs.</param>
/// <param name="maxJobs">The capacity of the state machine.</param>
internal sealed class Admission(EarlyEviction history, Func<uint> protocol, long ownRoom, int maxJobs = Limits.MaxJobs)
{
    /// <summary>Above this part of the room, old history is evicted ahead of time, so that enqueues need not wait.</summary>
    private const double EvictAbove = 0.8;

    private volatile QueueRoom _room = new(ownRoom);

    public QueueRoom Room
    {
        get => _room;
        set => _room = value;
    }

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
    public Command? MakeRoom(JobTables tables, IReadOnlyList<Command> commands)
    {
        QueueRoom room = Room;
        if (room.Bytes == 0)
        {
            return null;
        }

        Demand[] demands = [.. Demand.Of(tables, commands)];
        if (demands.Length == 0)
        {
            return null;
        }

        // The state machine would make room in its capacity itself, but it takes cancellations first, and leaves no tombstones.
        long limit = demands.Min(demand => demand.Settings is { } job ? tables.Capacity.LimitFor(job, maxJobs) : maxJobs);
        long excessWeight = tables.Capacity.Load + demands.Sum(demand => demand.Weight) - limit;
        long excessBytes = tables.Footprint.Bytes + demands.Sum(demand => demand.Bytes) - room.Bytes;
        bool fits = excessWeight <= 0 && excessBytes <= 0;
        return fits ? null : history.FindAny(tables, Math.Max(excessWeight, ToJobs(excessBytes)), protocol());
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
    public Command? FindEviction(JobTables tables)
    {
        long bytes = tables.Footprint.Bytes;
        long room = Room.BytesForHistory;
        if (bytes > room)
        {
            // The room has shrunk, and the nodes refuse jobs before they reach the leader.
            return history.FindAny(tables, ToJobs(bytes - room), protocol());
        }

        return bytes > EvictAbove * room ? history.FindOld(tables, Limits.MaxJobsPerCommand) : null;
    }

    /// <summary>Whether the next job may be refused, and no history can give way to it.</summary>
    public bool IsFull(JobTables tables)
    {
        long room = Room.Bytes;
        long nextJob = Math.Clamp(room / 100, Footprint.MaxBytesOf(proofPoints: 0), Footprint.MaxJobBytes);
        return tables.Footprint.Bytes + nextJob > room && history.FindAny(tables, maxJobs: 1, protocol()) is null;
    }

    /// <summary>How many evicted jobs free this much, even if each leaves a tombstone.</summary>
    private static long ToJobs(long bytes) =>
        (bytes / (Table<JobRecord>.ItemBytes + Table<KeyRecord>.ItemBytes - Table<Tombstone>.ItemBytes)) + 1;
}
