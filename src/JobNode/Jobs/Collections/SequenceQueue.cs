using JobNode.Protocol;

namespace JobNode.Jobs.Collections;

/// <summary>
/// A queue of table slots with stable sequence numbers: each item gets the next number, and removals leave gaps. A snapshot can
/// therefore store the order as one number per record, and cursors survive removals. Items can be tagged with a job state; a scan
/// for one state skips chunks that do not contain it.
/// </summary>
/// <remarks>
/// Uses 4 bytes per item, in chunks of 256. Empty chunks are released, but the chunk directory spans the oldest to the newest
/// item, so a long-lived item costs another 16 bytes per 256 items appended after it. The first chunk starts small, because most
/// batches and clients have only a few jobs.
/// </remarks>
internal sealed class SequenceQueue
{
    /// <summary>Tags leased results and paused jobs, so that scans can skip them.</summary>
    public const JobState Hidden = JobState.Cancelled + 1;

    private const int ChunkShift = 8;
    private const int ChunkSlots = 1 << ChunkShift;
    private const int MinChunkSlots = 4;
    private const int MinDirectorySize = 4;
    private const int StateShift = 28;
    private const int CountBits = 10;

    /// <summary>Sanity limit on the span of a restored queue (about 25 billion jobs). Anything larger is corrupt.</summary>
    private const ulong MaxRestoredChunks = 100_000_000;

    /// <summary>
    /// The chunk directory, indexed by chunk number minus <see cref="_directoryBase"/>. Each element of a chunk is (state
    /// &lt;&lt; StateShift) + slot + 1, or 0 for a gap.
    /// </summary>
    private int[]?[] _chunks = new int[MinDirectorySize][];

    /// <summary>Per-chunk item counts, packed as <see cref="CountBits"/> bits per state.</summary>
    private ulong[] _counts = new ulong[MinDirectorySize];
    private ulong _directoryBase;
    private int[]? _spare;

    /// <summary>
    /// Invariant: _firstHint &lt;= sequence &lt; _endHint for every item. This makes dequeuing from either end amortized O(1).
    /// </summary>
    private ulong _firstHint;
    private ulong _endHint;

    public int Count { get; private set; }

    /// <summary>The total number of items and chunks visited by scans. Used by tests.</summary>
    public long ScanSteps { get; private set; }

    /// <summary>The sequence number of the next item. Part of the replicated state.</summary>
    public ulong Next { get; private set; }

    /// <summary>The sequence number of the first item, or <see cref="Next"/> if the queue is empty.</summary>
    public ulong First => TryNext(0, out ulong sequence, out _) ? sequence : Next;

    /// <summary>One past the sequence number of the last item, or <see cref="Next"/> if the queue is empty.</summary>
    public ulong End => TryPrevious(ulong.MaxValue, out ulong sequence, out _) ? sequence + 1 : Next;

    /// <summary>Prepares a new queue to <see cref="Restore"/> items in the range [first, next).</summary>
    public void BeginRestore(ulong first, ulong next)
    {
        Invariant.That(Count == 0 && Next == 0, "only a new queue is restored");
        Invariant.That(first <= next, "the first item is not after the last");
        _directoryBase = first >> ChunkShift;
        _firstHint = _directoryBase << ChunkShift;
        _endHint = next;
        Next = next;
    }

    /// <summary>
    /// Restores an item from a snapshot. Returns false if its sequence number is out of range or already in use.
    /// </summary>
    public bool Restore(ulong sequence, int slot)
    {
        ulong chunk = sequence >> ChunkShift;
        if (sequence >= Next
            || chunk < _directoryBase
            || chunk - _directoryBase >= MaxRestoredChunks
            || SlotAt(sequence) >= 0)
        {
            return false;
        }

        // Items are restored in arbitrary order, so leading empty chunks may still be needed.
        Put(sequence, slot, mayDropFront: false);
        return true;
    }

    /// <summary>Appends an item and returns its sequence number.</summary>
    public ulong Append(int slot)
    {
        Invariant.That(slot >= 0, "a queued slot exists");
        ulong sequence = Next++;
        Put(sequence, slot, mayDropFront: true);
        _endHint = Next;
        return sequence;
    }

    /// <summary>Removes an item, asserting that it has the given slot.</summary>
    public void Remove(ulong sequence, int slot)
    {
        Invariant.That(SlotAt(sequence) == slot, "a removed item is at its recorded sequence number");
        int chunk = (int)((sequence >> ChunkShift) - _directoryBase);
        ref int item = ref _chunks[chunk]![(int)sequence & (ChunkSlots - 1)];
        _counts[chunk] -= CountUnit(StateOf(item));
        item = 0;
        Count--;
        if (_counts[chunk] == 0)
        {
            _spare = _chunks[chunk];
            _chunks[chunk] = null;
        }

        if (Count == 0)
        {
            _firstHint = Next;
            _endHint = Next;
            if (_chunks.Length > MinDirectorySize)
            {
                _chunks = new int[MinDirectorySize][];
                _counts = new ulong[MinDirectorySize];
            }
        }
    }

    /// <summary>Moves an item to the back with its tag, and returns its new sequence number.</summary>
    public ulong MoveToBack(ulong sequence)
    {
        int item = ItemAt(ChunkOf(sequence, ulong.MaxValue), sequence);
        Remove(sequence, SlotOf(item));
        sequence = Append(SlotOf(item));
        SetState(sequence, StateOf(item));
        return sequence;
    }

    public void SetState(ulong sequence, JobState state)
    {
        Invariant.That(SlotAt(sequence) >= 0, "a tagged item exists");
        int chunk = (int)((sequence >> ChunkShift) - _directoryBase);
        ref int item = ref _chunks[chunk]![(int)sequence & (ChunkSlots - 1)];
        _counts[chunk] += CountUnit(state) - CountUnit(StateOf(item));
        item = SlotOf(item) + 1 + ((int)state << StateShift);
    }

    /// <summary>Returns the slot of the item with this sequence number, or -1.</summary>
    public int SlotAt(ulong sequence)
    {
        ulong chunk = sequence >> ChunkShift;
        if (sequence >= Next || chunk < _directoryBase || chunk - _directoryBase >= (ulong)_chunks.Length)
        {
            return -1;
        }

        return SlotOf(ItemAt(_chunks[(int)(chunk - _directoryBase)], sequence));
    }

    /// <summary>
    /// Finds the first item at or after a sequence number, optionally filtered by state. <see cref="Hidden"/> items count as
    /// completed unless <paramref name="skipHidden"/> is set.
    /// </summary>
    public bool TryNext(ulong from, out ulong sequence, out int slot, JobState state = JobState.None, bool skipHidden = false) =>
        TryFind(isBackward: false, from, out sequence, out slot, state, skipHidden);

    /// <summary>Finds the last item before a sequence number.</summary>
    public bool TryPrevious(ulong before, out ulong sequence, out int slot) =>
        TryFind(isBackward: true, before, out sequence, out slot, JobState.None, skipHidden: false);

    /// <summary>
    /// Scans like <see cref="TryNext"/> or <see cref="TryPrevious"/>, and moves the cursor past the item found.
    /// </summary>
    public bool TryStep(bool isBackward, ref ulong cursor, out int slot, JobState state, bool skipHidden = false)
    {
        bool isFound = TryFind(isBackward, cursor, out ulong sequence, out slot, state, skipHidden);
        cursor = isBackward ? sequence : sequence + 1;
        return isFound;
    }

    /// <summary>Counts the leading items whose slots meet a condition, which no later item may meet.</summary>
    public int CountWhile(Predicate<int> condition)
    {
        ulong low = First;
        ulong high = End;
        while (low < high)
        {
            ulong middle = low + ((high - low) / 2);
            if (TryNext(middle, out ulong sequence, out int slot) && condition(slot))
            {
                low = sequence + 1;
            }
            else
            {
                high = middle;
            }
        }

        return CountBefore(low);
    }

    /// <summary>
    /// Exclusive upper bound of the sequence numbers covered by the directory. It bounds scans when a corrupt snapshot claims a
    /// far larger <see cref="Next"/>.
    /// </summary>
    private ulong DirectoryEnd => (_directoryBase + (ulong)_chunks.Length) << ChunkShift;

    private static int ItemAt(int[]? slots, ulong sequence)
    {
        int index = (int)sequence & (ChunkSlots - 1);
        return slots is not null && index < slots.Length ? slots[index] : 0;
    }

    private static JobState StateOf(int item) => (JobState)(item >> StateShift);

    /// <summary>Returns a mask that selects the packed counts of all matching states.</summary>
    private static ulong StateMask(JobState state, bool skipHidden)
    {
        ulong mask = state switch
        {
            JobState.None => ulong.MaxValue,
            JobState.Completed => CountMask(state) | CountMask(Hidden),
            _ => CountMask(state),
        };
        return skipHidden ? mask & ~CountMask(Hidden) : mask;
    }

    private static bool Matches(ulong mask, int item) => item != 0 && (mask & CountUnit(StateOf(item))) != 0;

    private static int SlotOf(int item) => (item & ((1 << StateShift) - 1)) - 1;

    private static ulong CountUnit(JobState state) => 1UL << (CountBits * (int)state);

    private static ulong CountMask(JobState state) => CountUnit(state) * ((1 << CountBits) - 1);

    /// <summary>Visits the items of only one chunk.</summary>
    private int CountBefore(ulong end)
    {
        int count = 0;
        ulong lastChunk = end >> ChunkShift;
        for (ulong chunk = First >> ChunkShift; chunk < lastChunk; chunk++)
        {
            for (ulong packed = _counts[(int)(chunk - _directoryBase)]; packed != 0; packed >>= CountBits)
            {
                count += (int)(packed & CountMask(JobState.None));
            }
        }

        for (ulong sequence = lastChunk << ChunkShift; sequence < end; sequence++)
        {
            count += SlotAt(sequence) >= 0 ? 1 : 0;
        }

        return count;
    }

    private bool TryFind(bool isBackward, ulong from, out ulong sequence, out int slot, JobState state, bool skipHidden)
    {
        ulong mask = StateMask(state, skipHidden);
        ulong first = isBackward ? _firstHint : Math.Max(from, _firstHint);
        ulong end = isBackward ? Math.Min(from, _endHint) : _endHint;
        sequence = Next;
        slot = -1;
        while (slot < 0 && first < end)
        {
            ScanSteps++;
            ulong current = isBackward ? end - 1 : first;
            int[]? slots = ChunkOf(current, mask);
            int item = ItemAt(slots, current);
            if (Matches(mask, item))
            {
                sequence = current;
                slot = SlotOf(item);
            }
            else if (isBackward)
            {
                end = slots is null ? SkipChunkBackward(current) : current;
            }
            else
            {
                first = slots is null ? SkipChunkForward(current, end) : current + 1;
            }
        }

        // Only an unfiltered scan from one end of the queue finds the item at that end.
        bool isUnfiltered = mask == ulong.MaxValue;
        if (isUnfiltered && !isBackward && from <= _firstHint)
        {
            _firstHint = sequence;
        }
        else if (isUnfiltered && isBackward && from >= _endHint)
        {
            _endHint = slot >= 0 ? sequence + 1 : Next;
        }

        return slot >= 0;
    }

    /// <summary>Returns the start of the next chunk, or the end of the scan if that has left the directory.</summary>
    private ulong SkipChunkForward(ulong sequence, ulong end) =>
        sequence >= DirectoryEnd ? end : ((sequence >> ChunkShift) + 1) << ChunkShift;

    /// <summary>Returns the end of the previous chunk in the directory.</summary>
    private ulong SkipChunkBackward(ulong sequence) => Math.Min((sequence >> ChunkShift) << ChunkShift, DirectoryEnd);

    /// <summary>Returns the chunk for a sequence number, or null if none of its items match the mask.</summary>
    private int[]? ChunkOf(ulong sequence, ulong mask)
    {
        ulong chunk = (sequence >> ChunkShift) - _directoryBase;
        return chunk < (ulong)_chunks.Length && (_counts[(int)chunk] & mask) != 0 ? _chunks[(int)chunk] : null;
    }

    private void Put(ulong sequence, int slot, bool mayDropFront)
    {
        int chunk = EnsureCapacity(sequence >> ChunkShift, mayDropFront);
        int index = (int)sequence & (ChunkSlots - 1);
        ref int[]? slots = ref _chunks[chunk];
        if (slots is null)
        {
            slots = _spare ?? [];
            _spare = null;
        }

        if (index >= slots.Length)
        {
            Array.Resize(ref slots, (int)Math.Clamp(2 * sequence, MinChunkSlots, ChunkSlots));
        }

        slots[index] = slot + 1;
        _counts[chunk] += CountUnit(JobState.None);
        Count++;
    }

    /// <summary>
    /// Makes room for a chunk and returns its directory index. Prefers dropping leading empty chunks to growing.
    /// </summary>
    private int EnsureCapacity(ulong chunk, bool mayDropFront)
    {
        if (mayDropFront && chunk - _directoryBase >= (ulong)_chunks.Length)
        {
            int leadingEmpty = Count == 0 ? _chunks.Length : Array.FindIndex(_chunks, slots => slots is not null);
            if (leadingEmpty >= (_chunks.Length + 1) / 2)
            {
                ulong newBase = Count == 0 ? chunk : _directoryBase + (ulong)leadingEmpty;
                _chunks.AsSpan(leadingEmpty).CopyTo(_chunks);
                _counts.AsSpan(leadingEmpty).CopyTo(_counts);
                _chunks.AsSpan(_chunks.Length - leadingEmpty).Clear();
                _counts.AsSpan(_chunks.Length - leadingEmpty).Clear();
                _directoryBase = newBase;
            }
        }

        int index = checked((int)(chunk - _directoryBase));
        if (index >= _chunks.Length)
        {
            int length = Math.Max(2 * _chunks.Length, index + 1);
            Array.Resize(ref _chunks, length);
            Array.Resize(ref _counts, length);
        }

        return index;
    }
}
