using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>Tracks a result from its first lease until it is acknowledged, pulled or evicted.</summary>
/// <param name="Job">The job ID.</param>
/// <param name="Sequence">Its sequence number in <see cref="Leases.Active"/> plus 1, or 0 if it is not currently leased.</param>
/// <param name="Deliveries">The number of times it has been leased, less those in which it was not started.</param>
internal readonly record struct LeaseRecord(UInt128 Job, ulong Sequence, uint Deliveries) : ITableItem
{
    /// <summary>Orders retries that are due together as they were delivered. It is 0 unless the last attempt failed.</summary>
    public uint RetryRank { get; init; }

    /// <summary>When the delay after that failure ends, less <see cref="RetryQueue.ShiftMs"/>.</summary>
    public long RetryMs { get; init; }

    /// <summary>Identifies the lease that last handed it back, for the outcome of a retry; 0 if none has.</summary>
    public ulong NackedBy { get; init; }

    /// <summary>Whether it is in the <see cref="RetryQueue"/>.</summary>
    public bool AwaitsRetry => Sequence == 0 && RetryRank != 0;

    public bool IsHidden => Sequence != 0 || AwaitsRetry;

    UInt128 ITableItem.Key => Job;

    /// <summary>The value of <see cref="NackedBy"/> for a lease's key. It is never 0.</summary>
    public static ulong TagOf(UInt128 lease) => (ulong)lease | (1UL << 63);

    public static LeaseRecord From(SnapshotLease lease) => new(lease.Job.ToUInt128(), lease.LeaseSequence, lease.Deliveries)
    {
        RetryRank = lease.RetryRank,
        RetryMs = lease.RetryMs,
        NackedBy = lease.NackedBy,
    };

    public SnapshotLease ToMessage() => new()
    {
        Job = Job.ToBytes(),
        LeaseSequence = Sequence,
        Deliveries = Deliveries,
        RetryRank = RetryRank,
        RetryMs = RetryMs,
        NackedBy = NackedBy,
    };

    public UInt128 Hash()
    {
        StateHash hash = new StateHash(StateHash.ItemKind.Lease).Add(Job).Add(Sequence).Add((ulong)Deliveries);
        return NackedBy == 0 ? hash.Finish() : hash.Add(NackedBy).Add((ulong)RetryMs).Add((ulong)RetryRank).Finish();
    }
}

/// <summary>
/// Results that await an acknowledgement or a retry. Each keeps its position in the completed queue, but is hidden there.
/// </summary>
internal sealed class Leases
{
    private readonly JobStore _jobs;
    private readonly JobQueues _queues;
    private int _nacked;

    public Leases(JobStore jobs, JobQueues queues, Clients clients, Labels labels)
    {
        _jobs = jobs;
        _queues = queues;
        Retries = new RetryQueue(Records, clients, labels);
    }

    public Table<LeaseRecord> Records { get; } = new();

    /// <summary>The currently leased results, in delivery order.</summary>
    public SequenceQueue Active { get; } = new();

    public RetryQueue Retries { get; }

    /// <summary>Whether any result has been handed back. Otherwise, the state is one that versions before 0.28 know.</summary>
    public bool HasNacks => _nacked > 0;

    /// <summary>Returns a result's record, or an empty one if it has never been leased.</summary>
    public LeaseRecord Of(UInt128 job) => Records.TryFind(job, out int leaseSlot) ? Records[leaseSlot] : new() { Job = job };

    public uint DeliveriesOf(UInt128 job) => Of(job).Deliveries;

    /// <summary>Whether a lease still holds any unacknowledged results.</summary>
    public bool HasActive(in PullRecord pull) =>
        Active.TryNext(pull.FirstJob, out ulong sequence, out _) && sequence < pull.EndJob;

    public void Acquire(int jobSlot)
    {
        LeaseRecord lease = Of(_jobs[jobSlot].Id);
        ulong sequence = Active.Append(jobSlot);
        Store(jobSlot, lease with { Sequence = sequence + 1, Deliveries = lease.Deliveries + 1 });
    }

    /// <summary>Returns a leased result to its position in the completed queue.</summary>
    public void Expire(int jobSlot) => Store(jobSlot, Of(_jobs[jobSlot].Id) with { Sequence = 0, RetryRank = 0, RetryMs = 0 });

    /// <summary>Undoes a delivery. The result returns to where the lease found it, which may be among the retries.</summary>
    public void ReturnUnstarted(int jobSlot, ulong tag)
    {
        LeaseRecord lease = Of(_jobs[jobSlot].Id);
        Store(jobSlot, lease with { Sequence = 0, NackedBy = tag, Deliveries = lease.Deliveries - 1 });
    }

    public void ReturnFailed(int jobSlot, ulong tag, long dueMs)
    {
        LeaseRecord lease = Of(_jobs[jobSlot].Id);
        uint rank = (uint)(lease.Sequence % uint.MaxValue) + 1;
        Store(jobSlot, lease with { Sequence = 0, NackedBy = tag, RetryRank = rank, RetryMs = dueMs - Retries.ShiftMs });
    }

    /// <summary>Follows a jump of the clock in either direction, so that each delay keeps its remaining duration.</summary>
    public void ShiftRetries(long jumpMs) => Retries.ShiftMs += HasNacks ? jumpMs : 0;

    /// <summary>
    /// Sets the clock back. Results then count as completed at the new time, so overdue retries become due at it, to stay behind.
    /// </summary>
    public void RewindClock(long timeMs, long aheadMs)
    {
        ShiftRetries(-aheadMs);
        long earliestMs = timeMs - Retries.ShiftMs;
        for (int leaseSlot = 0; HasNacks && leaseSlot < Records.SlotCount; leaseSlot++)
        {
            LeaseRecord lease = Records[leaseSlot];
            if (lease.AwaitsRetry && lease.RetryMs < earliestMs)
            {
                Store(_jobs.Records.Find(lease.Job), lease with { RetryMs = earliestMs });
            }
        }
    }

    /// <summary>Drops the lease record, if any, of a result that is leaving the completed queue.</summary>
    /// <returns>Its sequence number in <see cref="Active"/> plus 1, or 0 if it was not leased.</returns>
    public ulong Remove(int jobSlot)
    {
        if (!Records.TryFind(_jobs[jobSlot].Id, out int leaseSlot))
        {
            return 0;
        }

        ulong sequence = Records[leaseSlot].Sequence;
        Unindex(jobSlot, leaseSlot);
        Records.Remove(leaseSlot);
        if (!HasNacks)
        {
            Retries.ShiftMs = 0;
        }

        return sequence;
    }

    /// <summary>
    /// Restores a record from a snapshot. Returns false if its job is missing or its sequence number is invalid.
    /// </summary>
    public bool Restore(LeaseRecord lease)
    {
        if (!_jobs.Records.TryFind(lease.Job, out int jobSlot) || _jobs[jobSlot].State != JobState.Completed)
        {
            return false;
        }

        Index(jobSlot, Records.Add(lease));
        return lease.Sequence == 0 || Active.Restore(lease.Sequence - 1, jobSlot);
    }

    private void Store(int jobSlot, in LeaseRecord lease)
    {
        if (Records.TryFind(lease.Job, out int leaseSlot))
        {
            Unindex(jobSlot, leaseSlot);
            Records.Replace(leaseSlot, lease);
        }
        else
        {
            leaseSlot = Records.Add(lease);
        }

        Index(jobSlot, leaseSlot);
    }

    private void Index(int jobSlot, int leaseSlot)
    {
        LeaseRecord lease = Records[leaseSlot];
        _nacked += lease.NackedBy == 0 ? 0 : 1;
        _queues.MarkLeased(jobSlot, lease.IsHidden);
        if (lease.AwaitsRetry)
        {
            Retries.Add(leaseSlot, _jobs[jobSlot]);
        }
    }

    private void Unindex(int jobSlot, int leaseSlot)
    {
        LeaseRecord lease = Records[leaseSlot];
        _nacked -= lease.NackedBy == 0 ? 0 : 1;
        if (lease.Sequence > 0)
        {
            Active.Remove(lease.Sequence - 1, jobSlot);
        }
        else if (lease.AwaitsRetry)
        {
            Retries.Remove(leaseSlot, _jobs[jobSlot]);
        }
    }
}
