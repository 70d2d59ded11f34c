using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>
/// A recorded pull, lease or acknowledgement. Delivered jobs are queued in delivery order, so its results are a contiguous range
/// of sequence numbers.
/// </summary>
/// <param name="Key">The idempotency key.</param>
/// <param name="TimeMs">When it was applied or, for a lease, when it expires, in Unix ms.</param>
/// <param name="Sequence">Its sequence number in its pull queue. Active leases are not queued and have 0.</param>
/// <param name="FirstJob">The sequence number of its first job in the queue of pulled or leased jobs.</param>
/// <param name="JobCount">The length of the range.</param>
/// <param name="Kind">Whether the results were dequeued or leased, or the lease has ended.</param>
/// <param name="Consumer">The receiver's number in <see cref="Pulls.Consumers"/>, or 0 if unknown. It is not hashed.</param>
internal readonly record struct PullRecord(
    UInt128 Key, long TimeMs, ulong Sequence, ulong FirstJob, uint JobCount, PullKind Kind, ushort Consumer) : ITableItem
{
    /// <summary>Stored in two bytes, because a four-byte enum would pad the record from 48 to 64 bytes.</summary>
    private readonly ushort _kind = (ushort)Kind;

    public PullKind Kind
    {
        get => (PullKind)_kind;
        init => _kind = (ushort)value;
    }

    public ulong EndJob => FirstJob + JobCount;

    /// <summary>The fencing ID of an empty pull, or 0 for any other record.</summary>
    public ulong EmptyPullId => JobCount == 0 && Kind == PullKind.Taken ? Sequence + 1 : 0;

    /// <summary>The key under which a reusable key continues once this lease is over.</summary>
    public UInt128 NextKey => new StateHash(StateHash.ItemKind.Pull).Add(Key).Add((ulong)TimeMs).Finish();

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.Pull)
        .Add(Key)
        .Add((ulong)TimeMs)
        .Add(Sequence)
        .Add(FirstJob)
        .Add(((ulong)Kind << 32) | JobCount)
        .Finish();
}

/// <summary>The deduplication table for pulls, leases and acknowledgements.</summary>
internal sealed class Pulls
{
    private readonly SortedSet<(long ExpiryMs, UInt128 Pull)> _leasesByExpiry = [];
    private readonly SortedSet<(ulong FirstJob, UInt128 Pull)> _leasesBySequence = [];

    /// <summary>A local cache of <see cref="SkipEndedLeases"/>. It maps an ended lease to a later one of its chain.</summary>
    private readonly Dictionary<UInt128, UInt128> _shortcuts = [];

    public Table<PullRecord> Records { get; } = new();

    public Consumers Consumers { get; } = new();

    public int MaxEmpty { get; set; } = Limits.MaxRecentEmptyPulls;

    /// <summary>Pulls and acknowledgements that dequeued results, oldest first.</summary>
    public SequenceQueue NonEmpty { get; } = new();

    /// <summary>Empty pulls and ended leases, oldest first.</summary>
    public SequenceQueue Empty { get; } = new();

    /// <summary>The oldest pull with results, or null.</summary>
    public PullRecord? Oldest => NonEmpty.TryNext(0, out _, out int slot) ? Records[slot] : null;

    /// <summary>The earliest lease expiry in Unix ms and that lease's key, or null if there are no leases.</summary>
    public (long ExpiryMs, UInt128 Pull)? NextExpiry => _leasesByExpiry.Count == 0 ? null : _leasesByExpiry.Min;

    /// <summary>The latest lease expiry in Unix ms, or 0 if there are no leases.</summary>
    public long LastExpiryMs => _leasesByExpiry.Max.ExpiryMs;

    /// <summary>The total number of leases that <see cref="SkipEndedLeases"/> has visited. Used by tests.</summary>
    public long ChainSteps { get; private set; }

    /// <summary>Records a pull. Only the most recent <see cref="MaxEmpty"/> empty ones are kept.</summary>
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
            if (Empty.Count == MaxEmpty && Empty.TryNext(0, out _, out int oldest))
            {
                Remove(oldest);
            }

            SequenceQueue queue = QueueOf(pull);
            int slot = Records.Add(pull with { Sequence = queue.Next });
            queue.Append(slot);
        }
    }

    /// <summary>Restores a pull from a snapshot. Returns false if its sequence number is invalid.</summary>
    public bool Restore(PullRecord pull)
    {
        int slot = Records.Restore(pull);
        if (pull.Kind == PullKind.Leased)
        {
            return _leasesByExpiry.Add((pull.TimeMs, pull.Key)) && _leasesBySequence.Add((pull.FirstJob, pull.Key));
        }

        return QueueOf(pull).Restore(pull.Sequence, slot);
    }

    /// <summary>Returns the slot of the lease that covers a sequence number in <see cref="Leases.Active"/>.</summary>
    public int FindByLease(ulong sequence) =>
        Records.Find(_leasesBySequence.GetViewBetween(default, (sequence, UInt128.MaxValue)).Max.Pull);

    /// <summary>Finds the pull that covers a sequence number in the pulled queue, or null if it has been evicted.</summary>
    public PullRecord? FindByPulled(ulong sequence)
    {
        ulong low = NonEmpty.First;
        ulong high = NonEmpty.Next;
        while (low < high)
        {
            ulong middle = low + ((high - low) / 2);

            // The pull of a long job outlives later ones, so the queue has gaps, also at its end.
            if (!NonEmpty.TryNext(middle, out ulong found, out int slot) || sequence < Records[slot].FirstJob)
            {
                high = middle;
            }
            else if (sequence >= Records[slot].EndJob)
            {
                low = found + 1;
            }
            else
            {
                return Records[slot];
            }
        }

        return null;
    }

    /// <summary>
    /// Finds the record for a pull's key. If the key is reusable and its lease has ended, replaces it with a derived key that can
    /// lease new results.
    /// </summary>
    public PullRecord? ResolveKey(Pull pull, long nowMs)
    {
        while (Records.TryFind(pull.Key.ToUInt128(), out int slot))
        {
            PullRecord existing = Records[slot];
            bool isLiveLease = existing.Kind == PullKind.Leased && existing.TimeMs > nowMs;
            if (pull.IsOnce || existing.Kind == PullKind.Taken || isLiveLease)
            {
                return existing;
            }

            if (existing.Kind == PullKind.Ended)
            {
                existing = SkipEndedLeases(existing);
            }

            pull.Key = existing.NextKey.ToBytes();
        }

        return null;
    }

    /// <summary>Finds the oldest pull with results, provided that it was applied before a time.</summary>
    public bool TryFindExpired(long beforeMs, out int slot) =>
        NonEmpty.TryNext(0, out _, out slot) && Records[slot].TimeMs < beforeMs;

    /// <summary>Drops the oldest empty pulls that <see cref="Limits.MaxRecentEmptyPulls"/> no longer protects.</summary>
    public void TrimEmpty(long nowMs)
    {
        int excess = Math.Min(Empty.Count - Limits.MaxEmptyPulls, Limits.MaxJobsPerCommand);
        long beforeMs = nowMs - Limits.MinPulledRetentionMs;
        while (excess > 0 && Empty.TryNext(0, out _, out int slot) && Records[slot].TimeMs < beforeMs)
        {
            Remove(slot);
            excess--;
        }
    }

    /// <summary>Sets a lease's expiry.</summary>
    public void Renew(int slot, long expiryMs)
    {
        PullRecord pull = Records[slot];
        _leasesByExpiry.Remove((pull.TimeMs, pull.Key));
        _leasesByExpiry.Add((expiryMs, pull.Key));
        Records.Replace(slot, pull with { TimeMs = expiryMs });
    }

    /// <summary>
    /// Replaces a lease with a tombstone. Retries then return nothing rather than results that the client does not expect.
    /// </summary>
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
            _shortcuts.Remove(pull.Key);
        }

        Consumers.Release(pull.Consumer);
        Records.Remove(slot);
    }

    /// <summary>Clamps pull timestamps to a corrected time. Leases keep their remaining duration.</summary>
    public void RewindClock(long timeMs, long aheadMs)
    {
        _shortcuts.Clear();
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

    /// <summary>
    /// Extends the leases that were live before a forward clock jump, so that they keep their remaining duration.
    /// </summary>
    public void ShiftLeases(long timeMs, long jumpMs)
    {
        foreach ((long expiryMs, UInt128 key) in _leasesByExpiry.Where(lease => lease.ExpiryMs > timeMs - jumpMs).ToArray())
        {
            Renew(Records.Find(key), expiryMs + jumpMs);
        }
    }

    /// <summary>
    /// A key that is reused leaves a chain of ended leases (<see cref="PullRecord.NextKey"/>). Returns the last of those that
    /// follow this one, in amortized constant time.
    /// </summary>
    private PullRecord SkipEndedLeases(in PullRecord first)
    {
        // Tombstones are dropped oldest first, so a shortcut over newer ones stays valid for as long as its start exists.
        PullRecord last = _shortcuts.TryGetValue(first.Key, out UInt128 known) ? Records[Records.Find(known)] : first;
        while (Records.TryFind(last.NextKey, out int slot))
        {
            PullRecord next = Records[slot];
            bool isNewerTombstone = next.Kind == PullKind.Ended && next.Sequence > last.Sequence;
            if (!isNewerTombstone)
            {
                break;
            }

            ChainSteps++;
            last = next;
        }

        if (last.Key != first.Key)
        {
            _shortcuts[first.Key] = last.Key;
        }

        return last;
    }

    private SequenceQueue QueueOf(in PullRecord pull) => pull.JobCount == 0 ? Empty : NonEmpty;
}
