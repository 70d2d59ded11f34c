using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>
/// Results that await an acknowledgement or a retry. Each keeps its position in the completed queue, but is hidden there.
/// </summary>
internal sealed class Leases
{
    private readonly JobStore _jobs;
    private readonly JobQueues _queues;
    private int _nacked;
    private int _ahead;
    private UInt128 _nackHashes;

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

    /// <summary>Whether any result has been handed back.</summary>
    public bool HasNacks => _nacked > 0;

    /// <summary>Whether any result <see cref="LeaseRecord.IsAhead"/>.</summary>
    public bool HasRetriesAhead => _ahead > 0;

    /// <summary>What the nacks add to the state's checksum.</summary>
    public UInt128 NackChecksum => _nackHashes + (ulong)Retries.ShiftMs;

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
    public void Expire(int jobSlot) =>
        Store(jobSlot, Of(_jobs[jobSlot].Id) with { Sequence = 0, IsAhead = false, RetryRank = 0, RetryMs = 0 });

    /// <summary>Undoes a delivery. The result returns to where the lease found it, which may be among the retries.</summary>
    public void ReturnUnstarted(int jobSlot, ulong tag)
    {
        LeaseRecord lease = Of(_jobs[jobSlot].Id);
        Store(jobSlot, lease with { Sequence = 0, NackedBy = tag, Deliveries = lease.Deliveries - 1 });
    }

    /// <summary>Schedules a retry. Only the first in a row may go ahead, so results that always fail block no others.</summary>
    public void ReturnFailed(int jobSlot, ulong tag, long dueMs, bool mayGoAhead)
    {
        LeaseRecord lease = Of(_jobs[jobSlot].Id);
        Store(jobSlot, lease with
        {
            Sequence = 0,
            NackedBy = tag,
            IsAhead = mayGoAhead && lease.RetryRank == 0,
            RetryRank = (uint)(lease.Sequence % uint.MaxValue) + 1,
            RetryMs = dueMs - Retries.ShiftMs,
        });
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
        CountNack(lease, 1);
        _queues.MarkHidden(jobSlot, lease.IsHidden);
        if (lease.AwaitsRetry)
        {
            Retries.Add(leaseSlot, _jobs[jobSlot]);
        }
    }

    private void Unindex(int jobSlot, int leaseSlot)
    {
        LeaseRecord lease = Records[leaseSlot];
        CountNack(lease, -1);
        if (lease.Sequence > 0)
        {
            Active.Remove(lease.Sequence - 1, jobSlot);
        }
        else if (lease.AwaitsRetry)
        {
            Retries.Remove(leaseSlot, _jobs[jobSlot]);
        }
    }

    /// <summary>Adds a record's nack to the totals (delta = 1) or subtracts it (delta = -1).</summary>
    private void CountNack(in LeaseRecord lease, int delta)
    {
        if (lease.NackedBy == 0)
        {
            return;
        }

        UInt128 hash = lease.Hash() - lease.WithoutNack.Hash();
        _nackHashes += delta > 0 ? hash : -hash;
        _nacked += delta;
        _ahead += lease.IsAhead ? delta : 0;
    }
}
