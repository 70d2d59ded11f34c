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
        if (slots.Count < BlockSize)
        {
            slots.Insert(index, slot);
            return;
        }

        // Split at the insertion point, so that an append leaves the old block full.
        bool isAppend = index == BlockSize;
        var next = new Block(isAppend ? time : TimeOf(slots[index]));
        next.Slots.AddRange(slots.Skip(index));
        slots.RemoveRange(index, BlockSize - index);
        _blocks.Insert(block + 1, next);
        List<int> target = isAppend ? next.Slots : slots;
        target.Add(slot);
        MergeSmallBlocks(block);
    }

    /// <summary>Removes a job. Must be called before its record is removed from the table.</summary>
    public void Remove(int slot)
    {
        int block = FindBlock(TimeOf(slot));
        bool isRemoved = _blocks[block].Slots.Remove(slot);
        Invariant.That(isRemoved, "a removed job is indexed under its enqueue time");
        MergeSmallBlocks(block);
    }

    /// <summary>
    /// Enumerates slots forward from a time (inclusive) or backward from it (exclusive). The index must not be modified during
    /// enumeration.
    /// </summary>
    public IEnumerable<int> Scan(EnqueueTime from, bool isBackward)
    {
        int step = isBackward ? -1 : 1;
        for (int block = FindBlock(from); block >= 0 && block < _blocks.Count; block += step)
        {
            List<int> slots = _blocks[block].Slots;
            int bound = LowerBound(from, slots);
            int first = isBackward ? bound - 1 : bound;
            for (int index = first; index >= 0 && index < slots.Count; index += step)
            {
                yield return slots[index];
            }
        }
    }

    private EnqueueTime TimeOf(int slot) => new((ulong)jobs[slot].EnqueuedMs, jobs[slot].Id);

    /// <summary>Finds the last block that starts at or before a time. The first block has no lower bound.</summary>
    private int FindBlock(EnqueueTime time)
    {
        if (Covers(_lastBlock, time))
        {
            return _lastBlock;
        }

        int low = 0;
        int high = _blocks.Count - 1;
        while (low < high)
        {
            int middle = (low + high + 1) / 2;
            if (StartsAtOrBefore(middle, time))
            {
                low = middle;
            }
            else
            {
                high = middle - 1;
            }
        }

        _lastBlock = low;
        return low;
    }

    /// <summary>Whether a block exists and a time belongs in it.</summary>
    private bool Covers(int block, EnqueueTime time)
    {
        int last = _blocks.Count - 1;
        if (block > last || !StartsAtOrBefore(block, time))
        {
            return false;
        }

        return block == last || !StartsAtOrBefore(block + 1, time);
    }

    private bool StartsAtOrBefore(int block, EnqueueTime time) => block == 0 || _blocks[block].Start.CompareTo(time) <= 0;

    private int LowerBound(EnqueueTime time, List<int> slots)
    {
        if (slots.Count > 0 && TimeOf(slots[^1]).CompareTo(time) < 0)
        {
            return slots.Count;
        }

        int low = 0;
        int high = slots.Count;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (TimeOf(slots[middle]).CompareTo(time) < 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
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
