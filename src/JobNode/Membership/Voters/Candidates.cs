using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;

namespace JobNode.Membership.Voters;

/// <summary>Which workers could become voters. The leader, the status and the worker's readiness check all ask here.</summary>
internal static class Candidates
{
    /// <summary>A node counts as smaller than another only below this fraction of the other's memory or disk space, because
    /// machines of one type differ a little.</summary>
    private const double SameSizeRatio = 0.95;

    /// <summary>Returns why a worker cannot become a voter, with the remedy; null if it can.</summary>
    public static string? FindDisqualification(Member worker, Report cluster) =>
        FindDisqualification(worker, [.. cluster.Members.Where(member => member.IsVoter)], cluster.QueueBytes);

    /// <inheritdoc cref="FindDisqualification(Member, Report)"/>
    public static string? FindDisqualification(Member worker, Member[] voters, long queueBytes)
    {
        if (!LogProtocol.MayJoin(worker, voters))
        {
            return $"it runs jobnode {worker.Version}, which is older than the voters' version. Upgrade it.";
        }

        // A worker with too little memory for the queue is refused only if it is also smaller than every voter. A full queue
        // exceeds the voters' own limit too, and a machine of the same size must still be able to replace one of them.
        bool isSmaller = voters.All(voter => voter.MemoryLimit == 0 || worker.MemoryLimit < SameSizeRatio * voter.MemoryLimit);
        if (worker.HasQueueRoom && worker.QueueRoom < queueBytes && isSmaller)
        {
            return $"the queue takes {queueBytes >> 20} MiB of memory, and it has room for "
                + $"{Math.Max(0, worker.QueueRoom) >> 20} MiB. Give it more memory.";
        }

        bool hasSmallerDisk = worker.HasDiskRoom && voters.All(voter => worker.DiskRoom < SameSizeRatio * voter.DiskRoom);
        if (worker.DiskLow || (worker.DiskRoom < queueBytes && hasSmallerDisk))
        {
            return "its disk is too full for the queue. Free some space.";
        }

        return worker.Failure.Length > 0 ? "it has just restarted after a failure. See its log." : null;
    }

    /// <summary>Returns why the leader does not promote a worker although it has too few voters; null if nothing is in the way.
    /// </summary>
    public static string? FindReasonNotToPromote(Member worker, Member[] voters, long queueBytes)
    {
        if (FindDisqualification(worker, voters, queueBytes) is { } reason)
        {
            return reason;
        }

        if (worker.PromotionFailure.Length > 0)
        {
            return worker.PromotionFailure;
        }

        if (LowersRoom(worker, [.. voters.Where(QueueRoom.IsLiveVoter)]))
        {
            return $"it has room for only {RoomOf(worker) >> 20} MiB of jobs, less than the voters, so it is kept for replacing "
                + $"a lost one. Give it more {(RoomOf(worker) < worker.QueueRoom ? "disk space" : "memory")}, or start it with "
                + "--compute-only.";
        }

        return null;
    }

    /// <summary>
    /// Whether the cluster would hold fewer jobs with this worker among its voters, since the smallest voter limits the queue.
    /// Besides the space for jobs (<see cref="RoomOf"/>), this compares the fixed memory limits: a voter's space dips under a
    /// burst of requests, which could make a smaller worker look large enough.
    /// </summary>
    /// <param name="worker">The candidate.</param>
    /// <param name="voters">The live voters.</param>
    public static bool LowersRoom(Member worker, Member[] voters)
    {
        Member[] known = [.. voters.Where(voter => voter.HasQueueRoom)];
        if (!worker.HasQueueRoom || known.Length == 0)
        {
            return false;
        }

        return RoomOf(worker) < SameSizeRatio * known.Min(RoomOf)
            || worker.MemoryLimit < SameSizeRatio * known.Min(voter => voter.MemoryLimit);
    }

    /// <summary>The largest queue that both the memory and the disk of a node can hold.</summary>
    public static long RoomOf(Member node) => Math.Clamp(node.QueueRoom, 0, node.HasDiskRoom ? node.DiskRoom : long.MaxValue);
}
