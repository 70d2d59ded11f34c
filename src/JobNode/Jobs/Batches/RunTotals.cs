using JobNode.Jobs.Snapshots;

namespace JobNode.Jobs.Batches;

/// <summary>
/// What some runs change about the <see cref="BatchTotals"/> of their batch. These totals are rebuilt rather than stored.
/// </summary>
internal abstract class RunTotals
{
    /// <summary>The number of runs.</summary>
    public int Count { get; set; }

    /// <summary>The jobs that are retained, but no longer listed.</summary>
    public BatchTotals Superseded { get; } = new();

    /// <summary>
    /// The jobs that are listed, but no longer retained. Each run counts its expired jobs, so that superseding it clears that
    /// count.
    /// </summary>
    public Evictions Evicted { get; set; }
}

/// <summary>The runs of all clients in one batch.</summary>
internal sealed class BatchRuns : RunTotals;

/// <summary>One client's runs in one batch. The client is a name, because it may have no jobs, and thus no number.</summary>
internal sealed class ClientRuns(UInt128 batch, string client, BatchRuns ofBatch) : RunTotals
{
    public UInt128 Key { get; } = KeyOf(batch, client);

    public UInt128 Batch => batch;

    public string Client => client;

    public BatchRuns OfBatch => ofBatch;

    /// <summary>The runs that have neither jobs nor a sender, by number.</summary>
    public SortedList<ulong, RunSlot> Idle { get; } = [];

    /// <summary>The runs that are not <see cref="Run.IsSupersededForGood"/>, newest first.</summary>
    public SortedDictionary<ulong, RunSlot> Standing { get; } = new(NewestFirst);

    private static Comparer<ulong> NewestFirst { get; } = Comparer<ulong>.Create((a, b) => b.CompareTo(a));

    public static UInt128 KeyOf(UInt128 batch, string client) =>
        new StateHash(StateHash.ItemKind.Run).Add(batch).AddText(client).Finish();

    public void AddEvicted(Evictions jobs)
    {
        Evicted += jobs;
        ofBatch.Evicted += jobs;
    }

    /// <summary>Adds the jobs of a superseded run (delta = 1) or subtracts them (delta = -1).</summary>
    public void AddSuperseded(BatchTotals jobs, int delta)
    {
        Superseded.Add(jobs, delta);
        ofBatch.Superseded.Add(jobs, delta);
    }
}
