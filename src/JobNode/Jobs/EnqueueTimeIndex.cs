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
internal sealed class EnqueueTimeIndex(Table<JobRecord> jobs)
{
    private const int BlockSize = 512;

    private readonly List<Block> _blocks = [new Block(default)];

    /// <summary>The block used last. Jobs that are added or forgotten together are mostly neighbours.</summary>
    private int _lastBlock;

    /// <summary>Adds the job in this slot.</summary>
    public void Add(int slot)
    {
        EnqueueTime time = TimeOf(slot);
        int block = FindBlock(time);
        List<int> slots = _blocks[block].Slots;
        int index = LowerBound(time, slots);
        if (slots.Count == BlockSize)
        {
            // At the end of a block, this leaves it full.
            var next = new Block(index < BlockSize ? TimeOf(slots[index]) : time);
            next.Slots.AddRange(slots.Skip(index));
            slots.RemoveRange(index, BlockSize - index);
            _blocks.Insert(block + 1, next);
            (index < BlockSize ? slots : next.Slots).Add(slot);
            MergeSmallBlocks(block);
            return;
        }

        slots.Insert(index, slot);
    }

    /// <summary>Removes a job. Call this while its record is still there.</summary>
    public void Remove(int slot)
    {
        int block = FindBlock(TimeOf(slot));
        Invariant.That(_blocks[block].Slots.Remove(slot), "a removed job is where its time says");
        MergeSmallBlocks(block);
    }

    /// <summary>Reads the slots of jobs from a time on, or back from the last one before it. They must not change
    /// meanwhile.</summary>
    public IEnumerable<int> Scan(EnqueueTime from, bool isBackward)
    {
        for (int block = FindBlock(from); block >= 0 && block < _blocks.Count; block += isBackward ? -1 : 1)
        {
            List<int> slots = _blocks[block].Slots;
            int index = LowerBound(from, slots);
            while (isBackward ? index > 0 : index < slots.Count)
            {
                yield return slots[isBackward ? --index : index++];
            }
        }
    }

    private EnqueueTime TimeOf(int slot) => new((ulong)jobs[slot].EnqueuedMs, jobs[slot].Id);

    /// <summary>Finds the last block that begins at or before a time. The first one has no beginning.</summary>
    private int FindBlock(EnqueueTime time)
    {
        (int low, int high) = (0, _blocks.Count - 1);
        if (_lastBlock <= high && StartsAtOrBefore(_lastBlock, time) && (_lastBlock == high || !StartsAtOrBefore(_lastBlock + 1, time)))
        {
            return _lastBlock;
        }

        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            (low, high) = StartsAtOrBefore(middle, time) ? (middle, high) : (low, middle - 1);
        }

        return _lastBlock = low;
    }

    private bool StartsAtOrBefore(int block, EnqueueTime time) => block == 0 || _blocks[block].Start.CompareTo(time) <= 0;

    private int LowerBound(EnqueueTime time, List<int> slots)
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
    private void MergeSmallBlocks(int changed)
    {
        for (int block = Math.Min(changed + 1, _blocks.Count - 2); block >= Math.Max(0, changed - 1); block--)
        {
            if (_blocks[block].Slots.Count + _blocks[block + 1].Slots.Count <= BlockSize / 2)
            {
                _blocks[block].Slots.AddRange(_blocks[block + 1].Slots);
                _blocks.RemoveAt(block + 1);
            }
        }
    }

    /// <param name="Start">No job in this block is earlier, and all before it are.</param>
    private sealed record Block(EnqueueTime Start)
    {
        public List<int> Slots { get; } = new(BlockSize);
    }
}

/// <summary>When the leader got a job, in Unix ms. The ids of jobs that it got together say which one was sent first.</summary>
internal readonly record struct EnqueueTime(ulong Ms, UInt128 Job) : IComparable<EnqueueTime>
{
    public int CompareTo(EnqueueTime other) => Ms != other.Ms ? Ms.CompareTo(other.Ms) : Job.CompareTo(other.Job);
}
