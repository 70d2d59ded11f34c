using JobNode.Protocol;

namespace JobNode.Jobs.Collections;

/// <summary>
/// Some of the jobs of a shared queue, in the same order, so that a reader need not scan the others. Costs 4 bytes per job, and
/// is rebuilt rather than stored.
/// </summary>
internal sealed class Subqueue
{
    /// <summary>Where the last search ended. Jobs mostly leave in order, so the next one usually ends there.</summary>
    private ulong _hint;

    public SequenceQueue Queue { get; } = new();

    public void Remove(Table<JobRecord> jobs, int slot) => Queue.Remove(Seek(jobs, jobs[slot].Sequence), slot);

    public void MarkLeased(Table<JobRecord> jobs, int slot, bool isLeased) =>
        Queue.SetState(Seek(jobs, jobs[slot].Sequence), isLeased ? SequenceQueue.Hidden : JobState.None);

    /// <summary>
    /// Converts a position in the shared queue to one in <see cref="Queue"/>. A job has no room for a second sequence number, so
    /// this is a binary search.
    /// </summary>
    public ulong Seek(Table<JobRecord> jobs, ulong position)
    {
        ulong low = Queue.First;
        ulong high = Queue.Next;
        ulong probe = Math.Max(low, Math.Min(_hint, high - 1));
        while (low < high)
        {
            bool isFound = Queue.TryNext(probe, out ulong sequence, out int slot);
            if (isFound && jobs[slot].Sequence == position)
            {
                _hint = sequence + 1;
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

            probe = low + ((high - low) / 2);
        }

        return low;
    }
}
