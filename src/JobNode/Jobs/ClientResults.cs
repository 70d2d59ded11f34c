using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// One client's part of <see cref="JobTables.Completed"/>, in the same order, so that its pulls never scan another client's
/// results. Costs 4 bytes per result, and is rebuilt rather than stored.
/// </summary>
internal sealed class ClientResults
{
    /// <summary>Where the last search ended. Results are mostly pulled in order, so the next one usually ends there.</summary>
    private ulong _hint;

    public SequenceQueue Queue { get; } = new();

    public void Remove(Table<JobRecord> jobs, int slot) => Queue.Remove(Find(jobs, slot), slot);

    public void MarkLeased(Table<JobRecord> jobs, int slot, bool isLeased) =>
        Queue.SetState(Find(jobs, slot), isLeased ? SequenceQueue.Hidden : JobState.None);

    /// <summary>A job has no room for a second sequence number, so this is a binary search by its first.</summary>
    private ulong Find(Table<JobRecord> jobs, int slot)
    {
        (ulong low, ulong high) = (Queue.First, Queue.Next);
        for (ulong probe = Math.Clamp(_hint, low, high - 1); low < high; probe = low + ((high - low) / 2))
        {
            bool isFound = Queue.TryNext(probe, out ulong sequence, out int found);
            if (found == slot)
            {
                _hint = sequence + 1;
                return sequence;
            }

            (low, high) = isFound && jobs[found].Sequence < jobs[slot].Sequence ? (sequence + 1, high) : (low, probe);
        }

        throw new InvariantException("a result is missing from its client's queue");
    }
}
