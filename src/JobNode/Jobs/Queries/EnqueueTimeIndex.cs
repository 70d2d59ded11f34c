using JobNode.Jobs.Collections;

namespace JobNode.Jobs.Queries;

/// <summary>
/// Orders all jobs by enqueue time, regardless of state. The index is derived from the job records, so it is excluded from
/// snapshots and from the state checksum.
/// </summary>
/// <remarks>
/// Slots are kept in sorted blocks, like the leaves of a B+ tree. New jobs fill the last block, so the typical cost is 4 bytes
/// per job. Any two adjacent blocks hold more than BlockSize / 2 jobs together, which bounds the cost at 16.
/// </remarks>
internal sealed class EnqueueTimeIndex(Table<JobRecord> jobs)
{
    private const int BlockSize = 512;

    private readonly List<Block> _blocks = [new Block(default)];

    /// <summary>The most recently used block. Jobs that are added or evicted together are usually adjacent.</summary>
    private int _lastBlock;

    public void Add(int slot)
    {
        EnqueueTime time = TimeOf(slot);
        int block = FindBlock(time);
        List<int> slots = _blocks[block].Slots;
        int index = LowerBound(time, slots);
        if (slots.Count == BlockSize)
        {
            // Split at the insertion point, so that an append leaves the old block full.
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

    /// <summary>Removes a job. Must be called before its record is removed from the table.</summary>
    public void Remove(int slot)
    {
        int block = FindBlock(TimeOf(slot));
        Invariant.That(_blocks[block].Slots.Remove(slot), "a removed job is indexed under its enqueue time");
        MergeSmallBlocks(block);
    }

    /// <summary>
    /// Enumerates slots forward from a time (inclusive) or backward from it (exclusive). The index must not be modified during
    /// enumeration.
    /// </summary>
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

    /// <summary>Finds the last block that starts at or before a time. The first block has no lower bound.</summary>
    private int FindBlock(EnqueueTime time)
    {
        (int low, int high) = (0, _blocks.Count - 1);
        if (_lastBlock <= high
            && StartsAtOrBefore(_lastBlock, time)
            && (_lastBlock == high || !StartsAtOrBefore(_lastBlock + 1, time)))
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

    /// <summary>Merges underfull blocks around a modified one.</summary>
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

    /// <param name="Start">Separator key: jobs in earlier blocks &lt; Start &lt;= jobs in this block.</param>
    private sealed record Block(EnqueueTime Start)
    {
        public List<int> Slots { get; } = new(BlockSize);
    }
}

/// <summary>The time at which the leader received a job, in Unix ms. The job ID breaks ties in submission order.</summary>
internal readonly record struct EnqueueTime(ulong Ms, UInt128 Job) : IComparable<EnqueueTime>
{
    public int CompareTo(EnqueueTime other) => Ms != other.Ms ? Ms.CompareTo(other.Ms) : Job.CompareTo(other.Job);
}
