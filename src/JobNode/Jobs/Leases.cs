using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>A result that was delivered under a lease. It exists until the result is acknowledged, pulled or forgotten.</summary>
/// <param name="Job">Its id.</param>
/// <param name="HeldAt">Its place in <see cref="Leases.Held"/> plus 1; 0 if nobody holds it now.</param>
/// <param name="Deliveries">How often it was delivered.</param>
internal readonly record struct LeaseRecord(UInt128 Job, ulong HeldAt, uint Deliveries) : ITableItem
{
    UInt128 ITableItem.Key => Job;

    public UInt128 Hash() =>
        new StateHash(StateHash.ItemKind.Lease).Add(Job).Add(HeldAt).Add((ulong)Deliveries).Finish();
}

/// <summary>
/// The results that clients hold until they acknowledge them. These jobs stay in their places among the completed ones, where
/// searches for free results pass over them.
/// </summary>
internal sealed class Leases
{
    public Table<LeaseRecord> Records { get; } = new();

    /// <summary>The results that are held now, in the order of delivery.</summary>
    public SequenceQueue Held { get; } = new();

    public uint DeliveriesOf(UInt128 job) =>
        Records.Count > 0 && Records.Find(job) is >= 0 and int known ? Records[known].Deliveries : 0;

    /// <summary>Whether this pull still holds any results.</summary>
    public bool HasAnyOf(in PullRecord pull) => Held.TryNext(pull.FirstJob, out ulong place, out _) && place < pull.EndJob;

    public void Hold(int slot, UInt128 job)
    {
        int known = Records.Find(job);
        known = known < 0 ? Records.Add(new LeaseRecord(job, 0, 0)) : known;
        LeaseRecord lease = Records[known];
        Records.Replace(known, lease with { HeldAt = Held.Append(slot) + 1, Deliveries = lease.Deliveries + 1 });
    }

    public void GiveBack(int slot, UInt128 job)
    {
        int known = Records.Find(job);
        Held.Remove(Records[known].HeldAt - 1, slot);
        Records.Replace(known, Records[known] with { HeldAt = 0 });
    }

    /// <summary>Forgets a result that leaves the queue, if it was ever delivered under a lease.</summary>
    /// <returns>Its place in <see cref="Held"/> plus 1; 0 if nobody held it.</returns>
    public ulong Forget(int slot, UInt128 job)
    {
        int known = Records.Count == 0 ? -1 : Records.Find(job);
        if (known < 0)
        {
            return 0;
        }

        LeaseRecord lease = Records[known];
        if (lease.HeldAt > 0)
        {
            Held.Remove(lease.HeldAt - 1, slot);
        }

        Records.Remove(known);
        return lease.HeldAt;
    }
}
