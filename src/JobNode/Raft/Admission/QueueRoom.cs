using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Raft.Admission;

/// <summary>
/// How large the queue may grow (<see cref="Footprint.Bytes"/>). Every voter holds all of it in memory, so the smallest live one
/// sets that limit. The disks set theirs by a majority, because the cluster goes on without a voter whose disk is full.
/// </summary>
/// <param name="Memory">The memory that the voters have for the queue.</param>
/// <param name="Disk">The queue that their disks can keep beside the files of other programs.</param>
/// <param name="Blocker">What refuses new jobs whatever the size of the queue.</param>
/// <param name="DiskCapacity">The queue that their disks could keep without those files.</param>
internal sealed record QueueRoom(
    long Memory, long Disk = long.MaxValue, Shortage Blocker = Shortage.None, long DiskCapacity = long.MaxValue)
{
    /// <summary>The <see cref="Limit"/> if the disks have less room than the memory.</summary>
    public const string OnDisk = "disk";

    /// <summary>The room that applies.</summary>
    public long Size => Math.Min(Memory, Disk);

    /// <summary>What sets the <see cref="Size"/>, as the status calls it.</summary>
    public string Limit => Disk < Memory ? OnDisk : "memory";

    /// <summary>The size up to which new jobs are admitted.</summary>
    public long Bytes => Blocker == Shortage.None ? Size : 0;

    /// <summary>The size up to which all history stays, whatever other programs do to the disks. Above it, old history is
    /// evicted ahead of time, so that enqueues need not wait.</summary>
    public long SoftLimit => Capacity - (Capacity / 5);

    /// <summary>
    /// The queue size above which pulled jobs, and not only cancelled ones, are evicted for a new job. No disk is entirely free,
    /// so this follows <see cref="Disk"/>, but only down to <see cref="SoftLimit"/>. A greater shortage is blamed on other
    /// programs' files, and evicts only cancelled jobs.
    /// </summary>
    public long HardLimit => Disk >= SoftLimit ? Math.Min(Capacity, Disk) : Capacity;

    /// <summary>Whether jobs are refused for the queue's own growth, for which pulled jobs are evicted too.</summary>
    public bool IsOwnLimit => Bytes >= HardLimit;

    /// <summary>What sets the limits of the history.</summary>
    public EvictionReason Reason => HardLimit < Memory ? EvictionReason.Disk : EvictionReason.Memory;

    /// <summary>What a job that does not fit is refused for.</summary>
    public Shortage Shortage => Blocker switch
    {
        Shortage.None when Disk < Memory => Shortage.Disk,
        Shortage.None => Shortage.Memory,
        _ => Blocker,
    };

    private long Capacity => Math.Min(Memory, DiskCapacity);

    /// <summary>Returns null if no live voter has said how much room it has.</summary>
    public static QueueRoom? Of(Report report)
    {
        Member[] live = [.. report.Members.Where(IsLiveVoter)];
        if (live.Min(MemoryOf) is not { } memory)
        {
            return null;
        }

        int mayBeFull = MinorityOf(report.Members.Count(member => member.IsVoter));
        long disk = OfMajority(live.Where(voter => voter.HasDiskRoom).Select(voter => voter.DiskRoom));

        // Ignore the disks that report no positive capacity. Either their size is unknown, which is no reason to evict, or they
        // are smaller than --min-free-disk, which no eviction can help.
        long capacity = OfMajority(live.Select(voter => voter.DiskCapacity).Where(bytes => bytes > 0));
        return new QueueRoom(memory, disk, FindBlocker(report), capacity);

        long OfMajority(IEnumerable<long> sizes) => sizes.Order().Skip(mayBeFull).FirstOrDefault(long.MaxValue);
    }

    /// <summary>Returns what the voters lack for any new job, apart from memory.</summary>
    public static Shortage FindBlocker(Report report)
    {
        int voters = 0;
        int withLowDisk = 0;
        bool hasFailedSnapshot = false;
        for (int i = 0; i < report.Members.Count; i++)
        {
            Member node = report.Members[i];
            voters += node.IsVoter ? 1 : 0;
            withLowDisk += IsLiveVoter(node) && node.DiskLow ? 1 : 0;
            hasFailedSnapshot |= HasFailedSnapshot(node);
        }

        if (withLowDisk > MinorityOf(voters))
        {
            return Shortage.Disk;
        }

        return hasFailedSnapshot ? Shortage.Snapshot : Shortage.None;
    }

    /// <summary>
    /// Whether a node is a reachable voter. Only those limit the queue: the memory and disk space that an unreachable voter last
    /// reported are ignored.
    /// </summary>
    public static bool IsLiveVoter(Member node) => node is { IsVoter: true, IsUnreachable: false };

    public static bool HasFailedSnapshot(Member node) => IsLiveVoter(node) && node.HasSnapshotFailureSeconds;

    /// <summary>
    /// Clears the live voters' low-memory flags in a report, for a queue that still admits jobs. A voter sets its flag when the
    /// queue exceeds its room, since it cannot tell that the leader could evict enough for the next job.
    /// </summary>
    public static void ClearMemoryShortage(Report report)
    {
        foreach (Member voter in report.Members.Where(IsLiveVoter))
        {
            voter.MemoryLow = false;
        }
    }

    /// <summary>
    /// Flags in a report the voters whose memory or disk limits a full queue. They cannot detect that themselves, since the
    /// leader refuses jobs before the queue exceeds their room.
    /// </summary>
    public void MarkLimitingVoters(Report report)
    {
        if (Blocker != Shortage.None)
        {
            return;
        }

        foreach (Member voter in report.Members.Where(IsLiveVoter))
        {
            if (Shortage == Shortage.Memory)
            {
                voter.MemoryLow |= voter.HasQueueRoom && voter.QueueRoom <= Memory;
            }
            else
            {
                voter.DiskLow |= voter.HasDiskRoom && voter.DiskRoom <= Disk;
            }
        }
    }

    private static int MinorityOf(int voters) => (voters - 1) / 2;

    /// <summary>Returns a voter's memory for the queue in bytes, or null if it has not reported yet.</summary>
    private static long? MemoryOf(Member voter) => voter.HasQueueRoom ? Math.Max(0, voter.QueueRoom) : null;
}
