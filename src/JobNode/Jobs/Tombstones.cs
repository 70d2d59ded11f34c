using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>What remains of a cancelled job that was evicted early, so that a retry creates no second job.</summary>
/// <param name="Request">The job's idempotency key.</param>
/// <param name="CancelledMs">When the job was cancelled, in Unix ms.</param>
/// <param name="Sequence">Its sequence number among the tombstones.</param>
/// <param name="Client">A hash of the name of the job's client.</param>
internal readonly record struct Tombstone(KeyRecord Request, long CancelledMs, ulong Sequence, ulong Client) : ITableItem
{
    UInt128 ITableItem.Key => Request.Key;

    public static ulong HashOf(string? client) => (ulong)new StateHash(StateHash.ItemKind.Client).AddText(client ?? "").Finish();

    public static Tombstone From(SnapshotTombstone saved) => new(
        new KeyRecord(saved.Key.ToUInt128(), saved.Fingerprint.ToUInt128(), saved.Job.ToUInt128()),
        saved.CancelledMs,
        saved.Sequence,
        saved.Client);

    public UInt128 Hash() => new StateHash(StateHash.ItemKind.Tombstone)
        .Add(Request.Hash())
        .Add((ulong)CancelledMs)
        .Add(Sequence)
        .Add(Client)
        .Finish();

    public SnapshotTombstone ToMessage() => new()
    {
        Key = Request.Key.ToBytes(),
        Fingerprint = Request.Fingerprint.ToBytes(),
        Job = Request.Job.ToBytes(),
        CancelledMs = CancelledMs,
        Sequence = Sequence,
        Client = Client,
    };
}

/// <summary>The tombstones, oldest first. Each expires when its job would have.</summary>
internal sealed class Tombstones
{
    /// <summary>Starts anew whenever it is empty, so that a state without tombstones is one that older versions know.</summary>
    private SequenceQueue _queue = new();

    public Table<Tombstone> Records { get; } = new();

    /// <summary>The sequence number of the oldest. The others follow without gaps.</summary>
    public ulong First => _queue.First;

    /// <summary>When the job of the oldest was cancelled; null if there are none.</summary>
    public long? OldestMs => _queue.TryNext(0, out _, out int slot) ? Records[slot].CancelledMs : null;

    public Tombstone? Find(UInt128 key) => Records.TryFind(key, out int slot) ? Records[slot] : null;

    /// <summary>Adds a tombstone, unless its key has one. A file can be sent and cancelled again and again.</summary>
    public void Add(in KeyRecord request, long cancelledMs, string? client)
    {
        if (Find(request.Key) is null)
        {
            _queue.Append(Records.Add(new Tombstone(request, cancelledMs, _queue.Next, Tombstone.HashOf(client))));
        }
    }

    /// <summary>Removes the tombstones of jobs that were cancelled before a time.</summary>
    /// <returns>What is left of the budget.</returns>
    public int Expire(long beforeMs, int budget)
    {
        while (budget > 0 && OldestMs < beforeMs && _queue.TryNext(0, out ulong sequence, out int slot))
        {
            _queue.Remove(sequence, slot);
            Records.Remove(slot);
            budget--;
            if (_queue.Count == 0)
            {
                _queue = new SequenceQueue();
            }
        }

        return budget;
    }

    public void RewindClock(long timeMs)
    {
        for (int slot = 0; slot < Records.SlotCount; slot++)
        {
            if (Records[slot].CancelledMs > timeMs)
            {
                Records.Replace(slot, Records[slot] with { CancelledMs = timeMs });
            }
        }
    }

    public void BeginRestore(ulong first, uint count) => _queue.BeginRestore(first, first + count);

    /// <summary>Restores a tombstone from a snapshot. Returns false if its sequence number is invalid.</summary>
    public bool Restore(in Tombstone tombstone) => _queue.Restore(tombstone.Sequence, Records.Add(tombstone));
}
