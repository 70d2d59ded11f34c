using JobNode.Protocol;

namespace JobNode.Jobs.Collections;

/// <summary>
/// Some of the jobs of a shared queue, in the same order, so that a reader need not scan the others. Costs 4 bytes per job, and
/// is rebuilt rather than stored.
/// </summary>
internal sealed class Subqueue
{
    /// <summary>Where the last job was found. Jobs mostly leave oldest or newest first, so the next is usually near.</summary>
    private ulong _hint;

    public SequenceQueue Queue { get; } = new();

    public void Remove(Table<JobRecord> jobs, int slot) => Queue.Remove(Find(jobs, slot), slot);

    public void MarkHidden(Table<JobRecord> jobs, int slot, bool isHidden) =>
        Queue.SetState(Find(jobs, slot), isHidden ? SequenceQueue.Hidden : JobState.None);

    /// <summary>
    /// Converts a position in the shared queue to one in <see cref="Queue"/>. A job has no room for a second sequence number, so
    /// this is a binary search.
    /// </summary>
    public ulong Seek(Table<JobRecord> jobs, ulong position)
    {
        ulong low = Queue.First;
        ulong high = Queue.Next;
        while (low < high)
        {
            ulong probe = low + ((high - low) / 2);
            bool isFound = Queue.TryNext(probe, out ulong sequence, out int slot);
            if (isFound && jobs[slot].Sequence == position)
            {
                return sequence;
            }

            if (isFound && jobs[slot].Sequence < position)
            {
                low = sequence + 1;
            }
            else
            {
                high = probe;
            }
        }

        return low;
    }

    private ulong Find(Table<JobRecord> jobs, int slot)
    {
        bool isNeighbor = (Queue.TryNext(_hint + 1, out ulong sequence, out int found) && found == slot)
            || (Queue.TryPrevious(_hint, out sequence, out found) && found == slot);
        _hint = isNeighbor ? sequence : Seek(jobs, jobs[slot].Sequence);
        return _hint;
    }
}
