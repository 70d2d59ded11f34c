using System.Text;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Text;
using JobNode.Protocol;

namespace JobNode.Jobs.Sharing;

/// <summary>
/// The memory that the state needs. Every job counts with its final size from the start: with all points of its proof, and with
/// the record of a pull or lease that takes it alone. No outcome depends on these figures, so they may change between versions.
/// </summary>
internal sealed class Footprint(JobTables tables)
{
    private readonly ITable[] _tables =
    [
        tables.Jobs.Records, tables.Jobs.Keys, tables.Jobs.Proofs.Points, tables.Jobs.Tombstones.Records, tables.Labels.Records,
        tables.Labels.LongNames, tables.Batches.Records, tables.Batches.Saved, tables.Runs.Records,
        tables.Deliveries.Pulls.Records, tables.Deliveries.Leases.Records,
    ];

    /// <summary>What a job reserves until it is pulled or cancelled. A <see cref="LeaseRecord"/> is no larger.</summary>
    public static long DeliveryBytes => Table<PullRecord>.ItemBytes;

    /// <summary>A client's part of a batch, with its totals and indexes.</summary>
    public static long PartBytes => Limits.BatchWeight * Table<JobRecord>.ItemBytes;

    /// <summary>The most that one job can add.</summary>
    public static long MaxJobBytes => MaxBytesOf(Limits.MaxProofPoints);

    /// <summary>
    /// What the state needs once all its jobs are finished and pulled. It is computed from counts, so it is the same on every
    /// voter. No snapshot of the state is larger.
    /// </summary>
    public long Bytes
    {
        get
        {
            long points = tables.Jobs.Weight - tables.Jobs.Count;
            return SettledBytes + (points * Table<ProofPoint>.ItemBytes) + (tables.Queues.UnpulledCount * DeliveryBytes);
        }
    }

    /// <summary>The part of <see cref="Bytes"/> that grows without new jobs: empty pulls, leases and retries.</summary>
    public long ConsumerBytes => tables.Deliveries.Leases.Retries.Bytes
        + ((tables.Deliveries.Pulls.Records.Count - tables.Deliveries.Pulls.NonEmpty.Count) * DeliveryBytes);

    /// <summary>What this voter has allocated. That leaves out the reservations, but includes free slots.</summary>
    public long AllocatedBytes
    {
        get
        {
            long bytes = SettledBytes + tables.Jobs.Proofs.Points.Bytes + tables.Deliveries.Leases.Records.Bytes;
            foreach (ITable table in _tables)
            {
                bytes += table.FreeBytes;
            }

            return bytes;
        }
    }

    /// <summary>The part that needs no reservation.</summary>
    private long SettledBytes => tables.Jobs.Records.Bytes + tables.Jobs.Keys.Bytes + tables.Jobs.Tombstones.Records.Bytes
        + tables.Labels.Records.Bytes + tables.Labels.LongNames.Bytes + tables.Runs.Records.Bytes
        + tables.Deliveries.Pulls.Records.Bytes + tables.Deliveries.Leases.Retries.Bytes + (tables.Batches.PartCount * PartBytes);

    /// <summary>What a new job adds to <see cref="Bytes"/>, unless it is its client's first in a batch.</summary>
    public static long BytesOf(int proofPoints, bool hasKey, bool hasBatch, string name)
    {
        long bytes = Table<JobRecord>.ItemBytes + DeliveryBytes + (proofPoints * Table<ProofPoint>.ItemBytes);
        bytes += hasKey ? Table<KeyRecord>.ItemBytes : 0;
        bytes += hasBatch || name.Length > 0 ? Table<Label>.ItemBytes : 0;
        return bytes + (Encoding.UTF8.GetByteCount(name) > ShortText.InlineBytes ? Table<LongName>.ItemBytes : 0);
    }

    /// <summary>The most that a job with this many proof points can add.</summary>
    public static long MaxBytesOf(int proofPoints) => Table<JobRecord>.ItemBytes + DeliveryBytes + Table<KeyRecord>.ItemBytes
        + Table<Label>.ItemBytes + Table<LongName>.ItemBytes + PartBytes + (proofPoints * Table<ProofPoint>.ItemBytes);

    /// <summary>The proof points that each job of an enqueue reserves.</summary>
    public static int ProofPointsOf(Command enqueue)
    {
        Job job = enqueue.NewJobSettings!;
        bool hasProof = job.HasProof || enqueue.EnqueueWithProof is not null;
        return hasProof ? new JobRecord { Iterations = job.Iterations }.MaxProofPoints : 0;
    }

    /// <summary>An upper bound of what the eviction of this many pulled or cancelled jobs frees.</summary>
    public long MaxFreedBy(long jobs) => (jobs * Table<JobRecord>.ItemBytes)
        + (Math.Min(jobs * Limits.MaxProofPoints, tables.Queues.HistoryProofPoints) * Table<ProofPoint>.ItemBytes)
        + (Math.Min(jobs, tables.Deliveries.Pulls.NonEmpty.Count) * DeliveryBytes)
        + Math.Min(jobs * Table<KeyRecord>.ItemBytes, tables.Jobs.Keys.Bytes)
        + Math.Min(jobs * Table<Label>.ItemBytes, tables.Labels.Records.Bytes)
        + Math.Min(jobs * Table<LongName>.ItemBytes, tables.Labels.LongNames.Bytes)
        + tables.Jobs.Tombstones.Records.Bytes + tables.Runs.Records.Bytes + (tables.Batches.PartCount * PartBytes);

    /// <summary>
    /// Releases free slots until no more than this is allocated. Only jobs of the same kind can reuse them, so a few long jobs
    /// would otherwise hold on to the memory of all that were evicted between them.
    /// </summary>
    public void PackTo(long bytes)
    {
        // Each table gives up what it can, since the first may have only a few free slots in every chunk.
        for (int i = 0; i < _tables.Length && AllocatedBytes > bytes; i++)
        {
            _tables[i].Pack(AllocatedBytes - bytes);
        }
    }
}
