using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>A result that was delivered under a lease. It exists until the result is acknowledged, pulled or forgotten.</summary>
/// <param name="Job">Its id.</param>
/// <param name="Sequence">Its place in <see cref="Leases.Active"/> plus 1; 0 if nobody holds it now.</param>
/// <param name="Deliveries">How often it was delivered.</param>
internal readonly record struct LeaseRecord(UInt128 Job, ulong Sequence, uint Deliveries) : ITableItem
{
    UInt128 ITableItem.Key => Job;

    public UInt128 Hash() =>
        new StateHash(StateHash.ItemKind.Lease).Add(Job).Add(Sequence).Add((ulong)Deliveries).Finish();
}

/// <summary>
/// The results that clients hold until they acknowledge them. These jobs stay in their places among the completed ones, where
/// searches for free results pass over them.
/// </summary>
internal sealed class Leases
{
    public Table<LeaseRecord> Records { get; } = new();

    /// <summary>The results that are held now, in the order of delivery.</summary>
    public SequenceQueue Active { get; } = new();

    public uint DeliveriesOf(UInt128 job) =>
        Records.Count > 0 && Records.Find(job) is >= 0 and int leaseSlot ? Records[leaseSlot].Deliveries : 0;

    /// <summary>Whether this pull still holds any results.</summary>
    public bool HasActive(in PullRecord pull) => Active.TryNext(pull.FirstJob, out ulong sequence, out _) && sequence < pull.EndJob;

    public void Acquire(int jobSlot, UInt128 job)
    {
        int leaseSlot = Records.Find(job);
        leaseSlot = leaseSlot < 0 ? Records.Add(new LeaseRecord(job, 0, 0)) : leaseSlot;
        LeaseRecord lease = Records[leaseSlot];
        Records.Replace(leaseSlot, lease with { Sequence = Active.Append(jobSlot) + 1, Deliveries = lease.Deliveries + 1 });
    }

    public void Release(int jobSlot, UInt128 job)
    {
        int leaseSlot = Records.Find(job);
        Active.Remove(Records[leaseSlot].Sequence - 1, jobSlot);
        Records.Replace(leaseSlot, Records[leaseSlot] with { Sequence = 0 });
    }

    /// <summary>Forgets a result that leaves the queue, if it was ever delivered under a lease.</summary>
    /// <returns>Its place in <see cref="Active"/> plus 1; 0 if nobody held it.</returns>
    public ulong Remove(int jobSlot, UInt128 job)
    {
        int leaseSlot = Records.Count == 0 ? -1 : Records.Find(job);
        if (leaseSlot < 0)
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
