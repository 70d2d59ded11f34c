using System.Numerics;
using JobNode.Jobs;
using JobNode.Jobs.Collections;

namespace JobNode.Scheduler;

/// <summary>
/// Finds the smallest of millions of jobs in a replicated queue, at half a byte per job. It is a heap of bitmaps, each covering
/// 64 sequence numbers and keyed by its smallest job. Finished and paused jobs are removed lazily, when their block is read.
/// </summary>
internal sealed class SizeIndex
{
    public const int BlockSize = 64;

    private readonly PriorityQueue<Block, SortKey> _blocks = new();

    /// <summary>The block being filled. It stays out of the heap, so that jobs that arrive one at a time share a block.</summary>
    private Block _open;
    private SortKey _openMin;

    /// <summary>A lower bound on the keys of the indexed jobs; null if the index is empty.</summary>
    public SortKey? Min => IsOpenFirst ? _openMin : _blocks.TryPeek(out _, out SortKey min) ? min : null;

    private bool IsOpenFirst => _open.Members != 0 && (!_blocks.TryPeek(out _, out SortKey min) || _openMin.CompareTo(min) < 0);

    public void Add(SortKey job)
    {
        if (_open.Members != 0 && job.Sequence - _open.First >= BlockSize)
        {
            _blocks.Enqueue(_open, _openMin);
            _open = default;
        }

        _openMin = _open.Members == 0 || job.CompareTo(_openMin) < 0 ? job : _openMin;
        _open = (_open.Members == 0 ? new Block(job.Sequence, 0) : _open).With(job.Sequence);
    }

    /// <summary>
    /// Moves the smallest jobs of the first block to a list, until that has <paramref name="max"/>. Yields none if they have all
    /// finished or been paused.
    /// </summary>
    public void TakeSmallest(JobTables tables, SequenceQueue pending, List<JobRecord> into, int max)
    {
        ulong smallest = Min!.Value.Left;
        bool isOpen = IsOpenFirst;
        Block block = isOpen ? _open : _blocks.Dequeue();
        Block rest = block with { Members = 0 };
        SortKey restMin = default;
        for (ulong members = block.Members; members != 0; members &= members - 1)
        {
            int slot = pending.SlotAt(block.First + (ulong)BitOperations.TrailingZeroCount(members));
            if (slot < 0 || tables.Jobs[slot].IsPaused)
            {
                continue;
            }

            SortKey job = SortKey.Of(tables.Jobs[slot]);
            if (job.Left <= smallest && into.Count < max)
            {
                into.Add(tables.Jobs[slot]);
            }
            else
            {
                restMin = rest.Members == 0 || job.CompareTo(restMin) < 0 ? job : restMin;
                rest = rest.With(job.Sequence);
            }
        }

        if (isOpen)
        {
            (_open, _openMin) = (rest, restMin);
        }
        else if (rest.Members != 0)
        {
            _blocks.Enqueue(rest, restMin);
        }
    }

    /// <param name="First">The sequence number of bit 0.</param>
    /// <param name="Members">One bit per indexed sequence number.</param>
    private readonly record struct Block(ulong First, ulong Members)
    {
        public Block With(ulong sequence) => this with { Members = Members | (1UL << (int)(sequence - First)) };
    }
}
