using JobNode.Jobs.Collections;

namespace JobNode.Jobs;

/// <summary>
/// All jobs in the order in which they were sent, whatever has become of them. It follows from their records, so it is neither
/// part of the digest nor of snapshots.
/// </summary>
/// <remarks>
/// Sorted blocks of slots, like the leaves of a B+ tree. New jobs fill the last block, so this mostly needs 4 bytes per job. Two
/// neighbours always have more than half a block together, so it never needs more than 16.
/// </remarks>
internal sealed class SentOrder(Table<JobRecord> jobs)
{
    private const int BlockJobs = 512;

    private readonly List<Block> _blocks = [new Block(default)];

    /// <summary>The block used last. Jobs that are added or forgotten together are mostly neighbours.</summary>
    private int _last;

    /// <summary>Adds the job in this slot.</summary>
    public void Add(int slot)
    {
        SentTime time = TimeOf(slot);
        int number = FindBlock(time);
        List<int> slots = _blocks[number].Slots;
        int place = CountBefore(time, slots);
        if (slots.Count == BlockJobs)
        {
            // At the end of a block, this leaves it full.
            var next = new Block(place < BlockJobs ? TimeOf(slots[place]) : time);
            next.Slots.AddRange(slots.Skip(place));
            slots.RemoveRange(place, BlockJobs - place);
            _blocks.Insert(number + 1, next);
            (place < BlockJobs ? slots : next.Slots).Add(slot);
            JoinSmall(number);
            return;
        }

        slots.Insert(place, slot);
    }

    /// <summary>Removes a job. Call this while its record is still there.</summary>
    public void Remove(int slot)
    {
        int number = FindBlock(TimeOf(slot));
        Invariant.That(_blocks[number].Slots.Remove(slot), "a removed job is where its time says");
        JoinSmall(number);
    }

    /// <summary>Reads the slots of jobs from a time on, or back from the last one before it. They must not change
    /// meanwhile.</summary>
    public IEnumerable<int> Read(SentTime from, bool isBackward)
    {
        for (int number = FindBlock(from); number >= 0 && number < _blocks.Count; number += isBackward ? -1 : 1)
        {
            List<int> slots = _blocks[number].Slots;
            int place = CountBefore(from, slots);
            while (isBackward ? place > 0 : place < slots.Count)
            {
                yield return slots[isBackward ? --place : place++];
            }
        }
    }

    private SentTime TimeOf(int slot) => new((ulong)jobs[slot].EnqueuedMs, jobs[slot].Id);

    /// <summary>Finds the last block that begins at or before a time. The first one has no beginning.</summary>
    private int FindBlock(SentTime time)
    {
        (int low, int high) = (0, _blocks.Count - 1);
        if (_last <= high && IsFrom(_last, time) && (_last == high || !IsFrom(_last + 1, time)))
        {
            return _last;
        }

        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            (low, high) = IsFrom(middle, time) ? (middle, high) : (low, middle - 1);
        }

        return _last = low;
    }

    private bool IsFrom(int block, SentTime time) => block == 0 || _blocks[block].First.CompareTo(time) <= 0;

    private int CountBefore(SentTime time, List<int> slots)
    {
        if (slots.Count > 0 && TimeOf(slots[^1]).CompareTo(time) < 0)
        {
            return slots.Count;
        }

        (int low, int high) = (0, slots.Count);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = TimeOf(slots[middle]).CompareTo(time) < 0 ? (middle + 1, high) : (low, middle);
        }

        return low;
    }

    /// <summary>Joins small neighbours around a block that has changed.</summary>
    private void JoinSmall(int changed)
    {
        for (int number = Math.Min(changed + 1, _blocks.Count - 2); number >= Math.Max(0, changed - 1); number--)
        {
            if (_blocks[number].Slots.Count + _blocks[number + 1].Slots.Count <= BlockJobs / 2)
            {
                _blocks[number].Slots.AddRange(_blocks[number + 1].Slots);
                _blocks.RemoveAt(number + 1);
            }
        }
    }

    /// <param name="First">No job in this block is earlier, and all before it are.</param>
    private sealed record Block(SentTime First)
    {
        public List<int> Slots { get; } = new(BlockJobs);
    }
}

/// <summary>When the leader got a job, in Unix ms. The ids of jobs that it got together say which one was sent first.</summary>
internal readonly record struct SentTime(ulong Ms, UInt128 Job) : IComparable<SentTime>
{
    public int CompareTo(SentTime other) => Ms != other.Ms ? Ms.CompareTo(other.Ms) : Job.CompareTo(other.Job);
}
