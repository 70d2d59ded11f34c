using JobNode.Jobs.Collections;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>
/// What a snapshot cannot rebuild of a <see cref="BatchTotals"/> from the retained jobs. It is saved in a table whenever it
/// changes, so taking a snapshot visits no batch. A batch without evicted jobs, sources or marks has no such record.
/// </summary>
internal readonly struct SavedTotals : ITableItem
{
    private readonly int? _clientNumber;
    private readonly ulong _source;
    private readonly ListMarks _marks;
    private readonly Evictions _evicted;
    private readonly (long Enqueued, long Completed, long Cancelled) _lastMs;

    /// <param name="batch">The batch key.</param>
    /// <param name="clientNumber">The owner of a part, or null for the whole batch.</param>
    /// <param name="totals">The current totals.</param>
    public SavedTotals(UInt128 batch, int? clientNumber, BatchTotals totals)
    {
        Key = KeyOf(batch, clientNumber);
        Batch = batch;
        _clientNumber = clientNumber;
        _source = totals.Source;
        _marks = totals.Marks;
        _evicted = totals.Evicted;
        _lastMs = (totals.LastEnqueuedMs, totals.LastCompletedMs, totals.LastCancelledMs);
    }

    public UInt128 Key { get; }

    public UInt128 Batch { get; }

    /// <summary>No retained job of the batch has a lower sequence number.</summary>
    public ulong First { get; init; }

    public static UInt128 KeyOf(UInt128 batch, int? clientNumber) =>
        new StateHash(StateHash.ItemKind.Batch).Add(batch).Add((ulong)(clientNumber + 1 ?? 0)).Finish();

    /// <summary>The checksum excludes these totals: a voter that has loaded an older version's snapshot knows less.</summary>
    public UInt128 Hash() => UInt128.Zero;

    public void AddTo(SnapshotBatch snapshot)
    {
        EvictedJobs evicted = _evicted.ToMessage();
        evicted.IsRepeated = _evicted.Collected > 0;
        var times = new BatchTimes
        {
            LastEnqueuedMs = _lastMs.Enqueued,
            LastCompletedMs = _lastMs.Completed,
            LastCancelledMs = _lastMs.Cancelled,
        };
        if (_clientNumber is { } clientNumber)
        {
            evicted.Client = (uint)clientNumber;
            times.Client = (uint)clientNumber;
            if (_source != 0)
            {
                snapshot.Sources[(uint)clientNumber] = _source;
            }

            if (_marks != default)
            {
                snapshot.Marks[(uint)clientNumber] = _marks.ToMessage();
            }
        }

        snapshot.First = Math.Max(snapshot.First, First);
        if (_evicted != default)
        {
            snapshot.Evicted.Add(evicted);
        }

        if (_lastMs != default)
        {
            snapshot.Times.Add(times);
        }
    }
}
