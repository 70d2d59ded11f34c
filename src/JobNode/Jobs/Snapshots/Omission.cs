using JobNode.Jobs.Batches;
using JobNode.Protocol;

namespace JobNode.Jobs.Snapshots;

/// <summary>What a backup leaves out: the <see cref="SecretBatches"/>, with their jobs, keys and labels.</summary>
/// <param name="Batches">The keys of those batches.</param>
/// <param name="Jobs">The number of their jobs, each of which has a label.</param>
/// <param name="Checksum">What all those records add to the state's checksum.</param>
internal sealed record Omission(HashSet<UInt128> Batches, int Jobs, UInt128 Checksum)
{
    public static Omission None { get; } = new([], Jobs: 0, Checksum: 0);

    /// <summary>Visits every secret job. A lock has tens of thousands at most, which takes milliseconds.</summary>
    public static Omission OfSecretJobs(JobTables tables)
    {
        int jobs = 0;
        UInt128 checksum = 0;
        foreach (UInt128 key in tables.SecretBatches.Keys)
        {
            checksum += tables.Batches.Records[tables.Batches.Records.Find(key)].Hash();
            ulong cursor = 0;
            while (tables.Batches.ByKey[key].Jobs.TryStep(isBackward: false, ref cursor, out int slot, JobState.None))
            {
                jobs++;
                checksum += ChecksumOf(tables, tables.Jobs[slot]);
            }
        }

        return new Omission([.. tables.SecretBatches.Keys], jobs, checksum);
    }

    private static UInt128 ChecksumOf(JobTables tables, in JobRecord job)
    {
        Label label = tables.Labels.Records[tables.Labels.Records.Find(job.Id)];
        UInt128 key = job.KeySlot == 0 ? 0 : tables.Jobs.Keys[job.KeySlot - 1].Hash();
        UInt128 longName = label.LongNameSlot == 0 ? 0 : tables.Labels.LongNames[label.LongNameSlot - 1].Hash();
        return job.Hash() + key + label.Hash() + longName;
    }
}
