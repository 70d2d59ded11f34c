namespace JobNode.Jobs;

/// <summary>
/// Loads pending jobs into the CPU cache before they are changed. The scheduler's commands name jobs all over a large queue, and
/// each costs three cache misses in a row. A short loop over many jobs for each of them lets the misses overlap.
/// </summary>
internal sealed class JobPrefetcher
{
    /// <summary>Receives the loaded values, since the compiler would drop a load whose value is unused.</summary>
    private ulong _sink;

    /// <summary>Loads the jobs' buckets in the index, their records, and their places in the pending queues.</summary>
    public void Load(JobTables tables, ReadOnlySpan<UInt128> ids)
    {
        foreach (UInt128 id in ids)
        {
            tables.Jobs.Records.Prefetch(id);
        }

        Span<int> slots = stackalloc int[ids.Length];
        int count = 0;
        foreach (UInt128 id in ids)
        {
            int slot = tables.Jobs.Records.Guess(id);
            if (slot >= 0)
            {
                slots[count] = slot;
                count++;
            }
        }

        foreach (int slot in slots[..count])
        {
            // A record spans up to three cache lines.
            ref readonly JobRecord job = ref tables.Jobs[slot];
            _sink ^= (ulong)job.Id ^ job.Done ^ job.ClientNumber;
        }

        foreach (int slot in slots[..count])
        {
            ref readonly JobRecord job = ref tables.Jobs[slot];
            if (tables.Queues.Pending[PendingQueue.IndexOf(job)] is { } queue)
            {
                _sink ^= (ulong)queue.SlotAt(job.Sequence);
            }
        }
    }
}
