using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;

namespace JobNode.Jobs.Delivery;

/// <summary>The results that have failed and await another delivery, by the time at which each is due.</summary>
/// <remarks>
/// They cannot move in the queue of results, whose order is that of their expiry, nor in their batch, whose order is that of its
/// list. So they stay hidden there, and a pull merges this index in. It is rebuilt from the lease records rather than stored.
/// </remarks>
internal sealed class RetryQueue(Table<LeaseRecord> leases, Clients clients, Labels labels) : IComparer<int>
{
    /// <summary>The lease slots that each filter of a pull matches. No set is empty.</summary>
    private readonly Dictionary<Scope, SortedSlots> _byScope = [];

    /// <summary>
    /// The sum of the clock's jumps. A result is due at <see cref="LeaseRecord.RetryMs"/> plus this, so a jump visits no record.
    /// </summary>
    public long ShiftMs { get; set; }

    public long Bytes { get; private set; }

    /// <summary>When the last result is due in Unix ms, or 0 if there is none.</summary>
    public long LastDueMs => _byScope.TryGetValue(default, out SortedSlots? all) ? DueMsOf(leases[all.Last]) : 0;

    /// <summary>When a result is due in Unix ms, or null if it is not in this queue.</summary>
    public long? FindDueMs(UInt128 job) =>
        leases.TryFind(job, out int leaseSlot) && leases[leaseSlot].AwaitsRetry ? DueMsOf(leases[leaseSlot]) : null;

    /// <summary>Returns the ID of the first result that a filter matches, provided that it is due by a time.</summary>
    public UInt128? FindDue(ResultFilter filter, long timeMs)
    {
        int? client = filter.Client is null ? null : clients.Find(filter.Client)?.Number;
        bool isUnknownClient = filter.Client is not null && client is null;
        if (isUnknownClient || !_byScope.TryGetValue(new Scope(filter.Batch, client), out SortedSlots? slots))
        {
            return null;
        }

        ref readonly LeaseRecord first = ref leases[slots.First];
        return DueMsOf(first) <= timeMs ? first.Job : null;
    }

    public void Add(int leaseSlot, in JobRecord job)
    {
        foreach (Scope scope in ScopesOf(job))
        {
            if (!_byScope.TryGetValue(scope, out SortedSlots? slots))
            {
                slots = new SortedSlots(this);
                _byScope.Add(scope, slots);
            }

            slots.Add(leaseSlot);
            Bytes += SortedSlots.ItemBytes;
        }
    }

    public void Remove(int leaseSlot, in JobRecord job)
    {
        foreach (Scope scope in ScopesOf(job))
        {
            SortedSlots slots = _byScope[scope];
            slots.Remove(leaseSlot);
            Bytes -= SortedSlots.ItemBytes;
            if (slots.IsEmpty)
            {
                _byScope.Remove(scope);
            }
        }
    }

    int IComparer<int>.Compare(int x, int y)
    {
        ref readonly LeaseRecord left = ref leases[x];
        ref readonly LeaseRecord right = ref leases[y];
        return (left.RetryMs, left.RetryRank, left.Job).CompareTo((right.RetryMs, right.RetryRank, right.Job));
    }

    private long DueMsOf(in LeaseRecord lease) => lease.RetryMs + ShiftMs;

    private Scope[] ScopesOf(in JobRecord job)
    {
        var own = new Scope(labels.BatchOf(job.Id), job.ClientNumber);
        return own.Batch == UInt128.Zero ? [default, own] : [default, own, own with { Batch = 0 }, own with { Client = null }];
    }

    /// <summary>A <see cref="ResultFilter"/> with the client's number.</summary>
    private readonly record struct Scope(UInt128 Batch, int? Client);
}
