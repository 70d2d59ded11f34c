using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>Tracks a result from its first lease until it is acknowledged, pulled or evicted.</summary>
internal readonly record struct LeaseRecord : ITableItem
{
    private const uint AheadBit = 1U << 31;

    public UInt128 Job { get; init; }

    /// <summary>Its sequence number in <see cref="Leases.Active"/> plus 1, or 0 if it is not currently leased.</summary>
    public ulong Sequence { get; init; }

    /// <summary>The number of times it has been leased, less those in which it was not started.</summary>
    public uint Deliveries
    {
        get => DeliveriesAndAhead & ~AheadBit;
        init => DeliveriesAndAhead = (DeliveriesAndAhead & AheadBit) | (value & ~AheadBit);
    }

    /// <summary>Whether its retry goes ahead of all other results.</summary>
    public bool IsAhead
    {
        get => (DeliveriesAndAhead & AheadBit) != 0;
        init => DeliveriesAndAhead = Deliveries | (value ? AheadBit : 0);
    }

    /// <summary>Holds two properties, because another field would make the record larger than a job reserves for it.</summary>
    private uint DeliveriesAndAhead { get; init; }

    /// <summary>Orders retries that are due together as they were delivered. It is 0 unless the last attempt failed.</summary>
    public uint RetryRank { get; init; }

    /// <summary>When the delay after that failure ends, less <see cref="RetryQueue.ShiftMs"/>.</summary>
    public long RetryMs { get; init; }

    /// <summary>Identifies the lease that last handed it back, for the outcome of a retry; 0 if none has.</summary>
    public ulong NackedBy { get; init; }

    /// <summary>Whether it is in the <see cref="RetryQueue"/>.</summary>
    public bool AwaitsRetry => Sequence == 0 && RetryRank != 0;

    public bool IsHidden => Sequence != 0 || AwaitsRetry;

    /// <summary>Whether it is leased again, because the lease of its previous delivery has expired.</summary>
    public bool FollowsExpiry => Sequence != 0 && Deliveries > 1 && RetryRank == 0;

    /// <summary>What the first checksum of a backup with <see cref="BackupNacks"/> covers.</summary>
    public LeaseRecord WithoutNack => new() { Job = Job, Sequence = Sequence, Deliveries = Deliveries };

    UInt128 ITableItem.Key => Job;

    /// <summary>The value of <see cref="NackedBy"/> for a lease's key. It is never 0.</summary>
    public static ulong TagOf(UInt128 lease) => (ulong)lease | (1UL << 63);

    public static LeaseRecord From(SnapshotLease lease)
    {
        SnapshotLease nack = lease.Nack ?? lease;
        return new LeaseRecord
        {
            Job = lease.Job.ToUInt128(),
            Sequence = lease.LeaseSequence,
            Deliveries = lease.Deliveries,
            IsAhead = nack.IsAhead,
            RetryRank = nack.RetryRank,
            RetryMs = nack.RetryMs,
            NackedBy = nack.NackedBy,
        };
    }

    public SnapshotLease ToMessage() => new()
    {
        Job = Job.ToBytes(),
        LeaseSequence = Sequence,
        Deliveries = Deliveries,
        IsAhead = IsAhead,
        RetryRank = RetryRank,
        RetryMs = RetryMs,
        NackedBy = NackedBy,
    };

    public UInt128 Hash()
    {
        StateHash hash = new StateHash(StateHash.ItemKind.Lease).Add(Job).Add(Sequence).Add((ulong)DeliveriesAndAhead);
        return NackedBy == 0 ? hash.Finish() : hash.Add(NackedBy).Add((ulong)RetryMs).Add((ulong)RetryRank).Finish();
    }
}
