using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Membership;

/// <summary>Which workers could become voters. The leader, the status and the worker's readiness check all ask here.</summary>
internal static class Candidates
{
    /// <summary>Machines of one type differ a little in their memory.</summary>
    private const double SameSize = 0.95;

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

        // A full queue exceeds the room of its own voters too, and they must remain replaceable by their like.
        bool isSmaller = voters.All(voter => voter.MemoryLimit == 0 || worker.MemoryLimit < SameSize * voter.MemoryLimit);
        if (worker.HasQueueRoom && worker.QueueRoom < queueBytes && isSmaller)
        {
            return $"the queue takes {queueBytes >> 20} MiB of memory, and it has room for "
                + $"{Math.Max(0, worker.QueueRoom) >> 20} MiB. Give it more memory.";
        }

        return worker.DiskLow ? "its disk is nearly full. Free some space." : null;
    }
}
