using JobNode.Protocol;

namespace JobNode.Jobs.Collections;

/// <summary>
/// A queue with permanent numbers for its places: each new item gets the next number, and removed items leave gaps. So a
/// snapshot can store the order as a number in each record, and a reader's position stays valid when items are removed.
/// Items can carry the state of their job; a search for one state skips the chunks without it. Completed jobs that a client holds
/// under a lease are in the state <see cref="Hidden"/>.
/// </summary>
/// <remarks>
/// Needs 4 bytes per item, in chunks of 256, of which empty ones are dropped. The directory of chunks spans the oldest to the
/// newest item, so an old item costs another 16 bytes for every 256 items that came after it.
/// </remarks>
internal sealed class SequenceQueue
{
    public const JobState Hidden = JobState.Cancelled + 1;

    private const int ChunkShift = 8;
    private const int ChunkSlots = 1 << ChunkShift;
    private const int MinDirectorySize = 4;
    private const int StateShift = 28;
    private const int CountBits = 10;

    /// <summary>If a restored queue spans more, the snapshot must be damaged: that would be 25 billion jobs.</summary>
    private const ulong MaxRestoredChunks = 100_000_000;

    /// <summary>Indexed by chunk number minus <see cref="_directoryBase"/>. Chunks contain slots plus 1, with the state in the
    /// highest bits, or 0 for gaps.</summary>
    private int[]?[] _chunks = new int[MinDirectorySize][];

    /// <summary>How many items a chunk has in each state, <see cref="CountBits"/> each.</summary>
    private ulong[] _counts = new ulong[MinDirectorySize];
    private ulong _directoryBase;
    private int[]? _spare;

    /// <summary>
    /// All items are at or after the first and before the second hint. This makes taking items from either end O(1).
    /// </summary>
    private ulong _firstHint;
    private ulong _endHint;

    public int Count { get; private set; }

    /// <summary>How many places and chunks all searches have looked at, for tests.</summary>
    public long ScanSteps { get; private set; }

    /// <summary>The place for the next item. Part of the replicated state.</summary>
    public ulong Next { get; private set; }

    /// <summary>The place of the first item, or <see cref="Next"/> if the queue is empty.</summary>
    public ulong First => TryNext(0, out ulong sequence, out _) ? sequence : Next;

    /// <summary>The place after the last item, or <see cref="Next"/> if the queue is empty.</summary>
    public ulong End => TryPrevious(ulong.MaxValue, out ulong sequence, out _) ? sequence + 1 : Next;

    /// <summary>Prepares an empty queue for <see cref="Restore"/>, with places from first to next.</summary>
    public void BeginRestore(ulong first, ulong next)
    {
        Invariant.That(Count == 0 && Next == 0, "only a new queue is restored");
        Invariant.That(first <= next, "the first item is not after the last");
        _directoryBase = first >> ChunkShift;
        _firstHint = _directoryBase << ChunkShift;
        _endHint = next;
        Next = next;
    }

    /// <summary>Restores an item from a snapshot. Returns false if its place is outside the queue or taken.</summary>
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

        // Items are restored in any order, so empty chunks at the front may still be needed.
        Put(sequence, slot, mayDropFront: false);
        return true;
    }

    /// <summary>Appends an item and returns its place.</summary>
    public ulong Append(int slot)
    {
        Invariant.That(slot >= 0, "a queued slot exists");
        ulong sequence = Next++;
        Put(sequence, slot, mayDropFront: true);
        _endHint = Next;
        return sequence;
    }

    /// <summary>Removes an item, which must be at this place.</summary>
    public void Remove(ulong sequence, int slot)
    {
        Invariant.That(SlotAt(sequence) == slot, "a removed item is where its record says");
        int chunk = (int)((sequence >> ChunkShift) - _directoryBase);
        ref int item = ref _chunks[chunk]![(int)sequence & (ChunkSlots - 1)];
        _counts[chunk] -= CountUnit(StateOf(item));
        item = 0;
        Count--;
        if (_counts[chunk] == 0)
        {
            (_spare, _chunks[chunk]) = (_chunks[chunk], null);
        }

        if (Count == 0)
        {
            _firstHint = _endHint = Next;
            if (_chunks.Length > MinDirectorySize)
            {
                (_chunks, _counts) = (new int[MinDirectorySize][], new ulong[MinDirectorySize]);
            }
        }
    }

    public void SetState(ulong sequence, JobState state)
    {
        Invariant.That(SlotAt(sequence) >= 0, "only an item has a state");
        int chunk = (int)((sequence >> ChunkShift) - _directoryBase);
        ref int item = ref _chunks[chunk]![(int)sequence & (ChunkSlots - 1)];
        _counts[chunk] += CountUnit(state) - CountUnit(StateOf(item));
        item = SlotOf(item) + 1 + ((int)state << StateShift);
    }

    /// <summary>Returns the slot of the item at this place, or -1.</summary>
    public int SlotAt(ulong sequence)
    {
        ulong chunk = sequence >> ChunkShift;
        if (sequence >= Next || chunk < _directoryBase || chunk - _directoryBase >= (ulong)_chunks.Length)
        {
            return -1;
        }

        int[]? slots = _chunks[(int)(chunk - _directoryBase)];
        return slots is null ? -1 : SlotOf(slots[(int)sequence & (ChunkSlots - 1)]);
    }

    /// <summary>Finds the first item at or after a place: any, or one in the given state. Passes over <see cref="Hidden"/> ones if
    /// it should be free. Otherwise, they count as completed.</summary>
    public bool TryNext(ulong from, out ulong sequence, out int slot, JobState state = JobState.None, bool skipHidden = false) =>
        TryFind(isBackward: false, from, out sequence, out slot, state, skipHidden);

    /// <summary>Finds the last item before a place.</summary>
    public bool TryPrevious(ulong before, out ulong sequence, out int slot) =>
        TryFind(isBackward: true, before, out sequence, out slot, JobState.None, skipHidden: false);

    /// <summary>Finds the next item in either direction, like <see cref="TryNext"/> or <see cref="TryPrevious"/>, and moves the
    /// place to where the search continues.</summary>
    public bool TryStep(bool isBackward, ref ulong cursor, out int slot, JobState state, bool skipHidden = false)
    {
        bool isFound = TryFind(isBackward, cursor, out ulong sequence, out slot, state, skipHidden);
        cursor = isBackward ? sequence : sequence + 1;
        return isFound;
    }

    /// <summary>
    /// There are no items from here on. A damaged snapshot may claim that the queue ends far later, and must not make us search
    /// all the way.
    /// </summary>
    private ulong DirectoryEnd => (_directoryBase + (ulong)_chunks.Length) << ChunkShift;

    private static JobState StateOf(int item) => (JobState)(item >> StateShift);

    /// <summary>The bits of the counts of all states that a search is for.</summary>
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

    private bool TryFind(bool isBackward, ulong from, out ulong sequence, out int slot, JobState state, bool skipHidden)
    {
        ulong mask = StateMask(state, skipHidden);
        ulong first = isBackward ? _firstHint : Math.Max(from, _firstHint);
        ulong end = isBackward ? Math.Min(from, _endHint) : _endHint;
        (sequence, slot) = (Next, -1);
        while (slot < 0 && first < end)
        {
            ScanSteps++;
            ulong current = isBackward ? end - 1 : first;
            int[]? slots = ChunkOf(current, mask);
            if (slots?[(int)current & (ChunkSlots - 1)] is { } found && Matches(mask, found))
            {
                (sequence, slot) = (current, SlotOf(found));
            }
            else if (isBackward)
            {
                end = slots is null ? Math.Min(current >> ChunkShift << ChunkShift, DirectoryEnd) : current;
            }
            else
            {
                first = slots is not null ? current + 1 : current >= DirectoryEnd ? end : ((current >> ChunkShift) + 1) << ChunkShift;
            }
        }

        if (mask == ulong.MaxValue && !isBackward && from <= _firstHint)
        {
            _firstHint = sequence;
        }
        else if (mask == ulong.MaxValue && isBackward && from >= _endHint)
        {
            _endHint = slot >= 0 ? sequence + 1 : Next;
        }

        return slot >= 0;
    }

    /// <summary>Returns null if the chunk has no such items.</summary>
    private int[]? ChunkOf(ulong sequence, ulong mask)
    {
        ulong chunk = (sequence >> ChunkShift) - _directoryBase;
        return chunk < (ulong)_chunks.Length && (_counts[(int)chunk] & mask) != 0 ? _chunks[(int)chunk] : null;
    }

    private void Put(ulong sequence, int slot, bool mayDropFront)
    {
        int chunk = EnsureCapacity(sequence >> ChunkShift, mayDropFront);
        if (_chunks[chunk] is null)
        {
            _chunks[chunk] = _spare ?? new int[ChunkSlots];
            _spare = null;
        }

        _chunks[chunk]![(int)sequence & (ChunkSlots - 1)] = slot + 1;
        _counts[chunk] += CountUnit(JobState.None);
        Count++;
    }

    /// <summary>Returns the chunk's index in the directory. Before the directory grows, empty chunks are dropped from its
    /// front.</summary>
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
