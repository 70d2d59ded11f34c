using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;

namespace JobNode.Jobs.Delivery;

/// <summary>Tracks a result from its first lease until it is acknowledged, pulled or evicted.</summary>
/// <param name="Job">The job ID.</param>
/// <param name="Sequence">Its sequence number in <see cref="Leases.Active"/> plus 1, or 0 if it is not currently leased.</param>
/// <param name="Deliveries">The number of times it has been leased.</param>
internal readonly record struct LeaseRecord(UInt128 Job, ulong Sequence, uint Deliveries) : ITableItem
{
    UInt128 ITableItem.Key => Job;

    public UInt128 Hash() =>
        new StateHash(StateHash.ItemKind.Lease).Add(Job).Add(Sequence).Add((ulong)Deliveries).Finish();
}

/// <summary>
/// Leased results awaiting acknowledgement. A leased job keeps its position in the completed queue, but is hidden from pulls.
/// </summary>
internal sealed class Leases
{
    public Table<LeaseRecord> Records { get; } = new();

    /// <summary>The currently leased results, in delivery order.</summary>
    public SequenceQueue Active { get; } = new();

    public uint DeliveriesOf(UInt128 job) => Records.TryFind(job, out int leaseSlot) ? Records[leaseSlot].Deliveries : 0;

    /// <summary>Whether a lease still holds any unacknowledged results.</summary>
    public bool HasActive(in PullRecord pull) =>
        Active.TryNext(pull.FirstJob, out ulong sequence, out _) && sequence < pull.EndJob;

    public void Acquire(int jobSlot, UInt128 job)
    {
        if (!Records.TryFind(job, out int leaseSlot))
        {
            leaseSlot = Records.Add(new LeaseRecord(job, Sequence: 0, Deliveries: 0));
        }

        LeaseRecord lease = Records[leaseSlot];
        ulong sequence = Active.Append(jobSlot);
        Records.Replace(leaseSlot, lease with { Sequence = sequence + 1, Deliveries = lease.Deliveries + 1 });
    }

    public void Release(int jobSlot, UInt128 job)
    {
        int leaseSlot = Records.Find(job);
        Active.Remove(Records[leaseSlot].Sequence - 1, jobSlot);
        Records.Replace(leaseSlot, Records[leaseSlot] with { Sequence = 0 });
    }

    /// <summary>Drops the lease record, if any, of a result that is leaving the completed queue.</summary>
    /// <returns>Its sequence number in <see cref="Active"/> plus 1, or 0 if it was not leased.</returns>
    public ulong Remove(int jobSlot, UInt128 job)
    {
        if (!Records.TryFind(job, out int leaseSlot))
        {
            return 0;
        }

        LeaseRecord lease = Records[leaseSlot];
        if (lease.Sequence > 0)
        {
            Active.Remove(lease.Sequence - 1, jobSlot);
        }

        Records.Remove(leaseSlot);
        return lease.Sequence;
    }
}
