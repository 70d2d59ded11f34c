using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>A pull, or an acknowledgement. Jobs are queued in the order of delivery, so the results of a pull are a range of
/// places.</summary>
/// <param name="Key">Under which it can be repeated.</param>
/// <param name="TimeMs">Unix ms: when it happened, or when its lease ends.</param>
/// <param name="Sequence">Its place in the queue of pulls; 0 for a lease, which is in none.</param>
/// <param name="FirstJob">The place of its first job in the queue of pulled jobs, or of those under a lease.</param>
/// <param name="JobCount">The number of its jobs.</param>
/// <param name="Kind">What became of them.</param>
/// <param name="Client">The number of the client that got them, plus 1; 0 if unknown. Not part of the hash, because earlier
/// versions ignore it.</param>
internal readonly record struct PullRecord(
    UInt128 Key, long TimeMs, ulong Sequence, ulong FirstJob, uint JobCount, PullKind Kind, ushort Client) : ITableItem
{
    /// <summary>As an enumeration, it would take four bytes, and the record 64 instead of 48.</summary>
    private readonly ushort _kind = (ushort)Kind;

    public PullKind Kind
    {
        get => (PullKind)_kind;
        init => _kind = (ushort)value;
    }

    public ulong EndJob => FirstJob + JobCount;

    /// <summary>Identifies a pull that found nothing; 0 for others.</summary>
    public ulong EmptyPullId => JobCount == 0 && Kind == PullKind.Taken ? Sequence + 1 : 0;

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.Pull)
        .Add(Key)
        .Add((ulong)TimeMs)
        .Add(Sequence)
        .Add(FirstJob)
        .Add(((ulong)Kind << 32) | JobCount)
        .Finish();
}

/// <summary>The pulls and acknowledgements that may be repeated.</summary>
internal sealed class Pulls
{
    private readonly SortedSet<(long ExpiryMs, UInt128 Pull)> _leasesByExpiry = [];
    private readonly SortedSet<(ulong FirstJob, UInt128 Pull)> _leasesBySequence = [];

    public Table<PullRecord> Records { get; } = new();

    /// <summary>Those that took results, oldest first.</summary>
    public SequenceQueue NonEmpty { get; } = new();

    /// <summary>Those that found nothing, and those whose lease has ended, oldest first.</summary>
    public SequenceQueue Empty { get; } = new();

    /// <summary>When the first lease ends, in Unix ms, and the key of its pull; null if there are none.</summary>
    public (long ExpiryMs, UInt128 Pull)? NextExpiry => _leasesByExpiry.Count == 0 ? null : _leasesByExpiry.Min;

    /// <summary>When the last lease ends, in Unix ms; 0 if there are none.</summary>
    public long LastExpiryMs => _leasesByExpiry.Max.ExpiryMs;

    /// <summary>Remembers a pull. Of those without results, only the newest are kept.</summary>
    public void Add(PullRecord pull)
    {
        if (pull.Kind == PullKind.Leased)
        {
            Records.Add(pull);
            _leasesByExpiry.Add((pull.TimeMs, pull.Key));
            _leasesBySequence.Add((pull.FirstJob, pull.Key));
        }
        else
        {
            if (Empty.Count == Limits.MaxEmptyPulls && Empty.TryNext(0, out _, out int oldest))
            {
                Remove(oldest);
            }

            SequenceQueue queue = QueueOf(pull);
            queue.Append(Records.Add(pull with { Sequence = queue.Next }));
        }
    }

    /// <summary>Restores a pull from a snapshot. Returns false if its place is invalid.</summary>
    public bool Restore(PullRecord pull)
    {
        int slot = Records.Restore(pull);
        return pull.Kind == PullKind.Leased
            ? _leasesByExpiry.Add((pull.TimeMs, pull.Key)) && _leasesBySequence.Add((pull.FirstJob, pull.Key))
            : QueueOf(pull).Restore(pull.Sequence, slot);
    }

    /// <summary>Finds the pull that holds the result at this place among those under a lease.</summary>
    public int FindByLease(ulong sequence) =>
        Records.Find(_leasesBySequence.GetViewBetween(default, (sequence, UInt128.MaxValue)).Max.Pull);

    /// <summary>Finds the pull that took the result at this place among the pulled ones; null if it is forgotten.</summary>
    public PullRecord? FindByPulled(ulong sequence)
    {
        (ulong low, ulong high) = (NonEmpty.First, NonEmpty.Next);
        while (low < high && NonEmpty.TryNext(low + ((high - low) / 2), out ulong middle, out int slot))
        {
            PullRecord pull = Records[slot];
            if (sequence >= pull.FirstJob && sequence < pull.EndJob)
            {
                return pull;
            }

            (low, high) = sequence < pull.FirstJob ? (low, low + ((high - low) / 2)) : (middle + 1, high);
        }

        return null;
    }

    /// <summary>Changes when the lease of a pull ends.</summary>
    public void Renew(int slot, long expiryMs)
    {
        PullRecord pull = Records[slot];
        _leasesByExpiry.Remove((pull.TimeMs, pull.Key));
        _leasesByExpiry.Add((expiryMs, pull.Key));
        Records.Replace(slot, pull with { TimeMs = expiryMs });
    }

    /// <summary>Ends a lease. Its key finds nothing any more, because the client would not expect other results.</summary>
    public void EndLease(int slot)
    {
        PullRecord pull = Records[slot];
        Remove(slot);
        Add(new PullRecord { Key = pull.Key, TimeMs = pull.TimeMs, Kind = PullKind.Ended });
    }

    public void Remove(int slot)
    {
        PullRecord pull = Records[slot];
        if (pull.Kind == PullKind.Leased)
        {
            _leasesByExpiry.Remove((pull.TimeMs, pull.Key));
            _leasesBySequence.Remove((pull.FirstJob, pull.Key));
        }
        else
        {
            QueueOf(pull).Remove(pull.Sequence, slot);
        }

        Records.Remove(slot);
    }

    /// <summary>Lets no pull be later than this. Leases keep the time that they have left.</summary>
    public void RewindClock(long timeMs, long aheadMs)
    {
        for (int slot = 0; slot < Records.SlotCount; slot++)
        {
            if (Records[slot].Kind == PullKind.Leased)
            {
                Renew(slot, Records[slot].TimeMs - aheadMs);
            }
            else if (Records[slot].TimeMs > timeMs)
            {
                Records.Replace(slot, Records[slot] with { TimeMs = timeMs });
            }
        }
    }

    /// <summary>After a jump forward to this time, lets leases keep the time that they had left.</summary>
    public void ShiftLeases(long timeMs, long jumpMs)
    {
        foreach ((long expiryMs, UInt128 key) in _leasesByExpiry.Where(lease => lease.ExpiryMs > timeMs - jumpMs).ToArray())
        {
            Renew(Records.Find(key), expiryMs + jumpMs);
        }
    }

    private SequenceQueue QueueOf(in PullRecord pull) => pull.JobCount == 0 ? Empty : NonEmpty;
}
