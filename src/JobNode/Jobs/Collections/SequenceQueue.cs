using JobNode.Protocol;
using static JobNode.Jobs.Collections.SequenceNode;

namespace JobNode.Jobs.Collections;

/// <summary>
/// A queue of table slots with stable sequence numbers: each item gets the next number, and removals leave gaps. A snapshot can
/// therefore store the order as one number per record, and cursors survive removals. Items can be tagged with a job state.
/// </summary>
/// <remarks>
/// Uses 4 bytes per item, in chunks of 256. They are the leaves of a radix tree whose branches know the tags below them. So a
/// search crosses any gap, or any run of other states, in a few steps, and an old item holds no memory for those that passed it.
/// </remarks>
internal sealed class SequenceQueue
{
    /// <summary>Tags leased or secret results, paused jobs and long cancelled chains, so that scans can skip them.</summary>
    public const JobState Hidden = JobState.Cancelled + 1;

    /// <summary>The root is null, a chunk, or a branch with several children.</summary>
    private SequenceNode? _root;

    /// <summary>The chunk of the last append. It alone stays while it is empty, so that single jobs allocate nothing.</summary>
    private Chunk? _tail;

    /// <summary>The chunk of the last lookup, where the next one usually ends too.</summary>
    private Chunk? _recent;
    private int[] _spare = [];

    /// <summary>No restored item may have a lower sequence number.</summary>
    private ulong _restoredFrom;

    public int Count { get; private set; }

    /// <summary>The total number of tree nodes visited by scans. Used by tests.</summary>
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
        _restoredFrom = first - (first % Chunk.Size);
        Next = next;
    }

    /// <summary>
    /// Restores an item from a snapshot. Returns false if its sequence number is out of range or already in use.
    /// </summary>
    public bool Restore(ulong sequence, int slot)
    {
        if (sequence >= Next || sequence < _restoredFrom || SlotAt(sequence) >= 0)
        {
            return false;
        }

        GetOrAddChunk(sequence).Add(sequence, slot, TagOf(JobState.None));
        Count++;
        return true;
    }

    /// <summary>Appends an item and returns its sequence number.</summary>
    public ulong Append(int slot) => Append(slot, TagOf(JobState.None));

    /// <summary>Removes an item, asserting that it has the given slot.</summary>
    public void Remove(ulong sequence, int slot)
    {
        Chunk? chunk = FindChunk(sequence);
        Invariant.That(chunk?.SlotAt(sequence) == slot, "a removed item is at its recorded sequence number");
        chunk.Remove(sequence);
        Count--;
        if (chunk.Count == 0 && chunk != _tail)
        {
            Release(chunk);
        }
    }

    /// <summary>Moves an item to the back with its tag, and returns its new sequence number.</summary>
    public ulong MoveToBack(ulong sequence)
    {
        int slot = SlotAt(sequence);
        int tag = FindChunk(sequence)!.TagAt(sequence);
        Remove(sequence, slot);
        return Append(slot, tag);
    }

    public void SetState(ulong sequence, JobState state)
    {
        int slot = SlotAt(sequence);
        Invariant.That(slot >= 0, "a tagged item exists");
        Chunk chunk = FindChunk(sequence)!;
        chunk.Remove(sequence);
        chunk.Add(sequence, slot, TagOf(state));
    }

    /// <summary>Returns the slot of the item with this sequence number, or -1.</summary>
    public int SlotAt(ulong sequence) => FindChunk(sequence)?.SlotAt(sequence) ?? -1;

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

        return _root?.CountBefore(low) ?? 0;
    }

    /// <summary>Completed comes just before <see cref="Hidden"/>, so that every filter is a range of tags.</summary>
    private static int TagOf(JobState state) => state switch
    {
        JobState.Completed => (int)JobState.Cancelled,
        JobState.Cancelled => (int)JobState.Completed,
        _ => (int)state,
    };

    private ulong Append(int slot, int tag)
    {
        Invariant.That(slot >= 0, "a queued slot exists");
        ulong sequence = Next++;
        if (_tail is null || !_tail.Covers(sequence))
        {
            if (_tail is { Count: 0 })
            {
                Release(_tail);
            }

            _tail = GetOrAddChunk(sequence);
        }

        _tail.Add(sequence, slot, tag);
        Count++;
        return sequence;
    }

    private bool TryFind(bool isBackward, ulong from, out ulong sequence, out int slot, JobState state, bool skipHidden)
    {
        sequence = Next;
        slot = -1;
        if (Count == 0 || (isBackward ? from <= _root!.First : from > _root!.Last))
        {
            return false;
        }

        var search = new Search(isBackward ? from - 1 : from, isBackward, MinTag: TagOf(state), MaxTag: TagOf(state));
        if (state is JobState.None or JobState.Completed)
        {
            search.MaxTag = TagOf(skipHidden ? JobState.Completed : Hidden);
        }

        Chunk? chunk = _recent is { } recent && recent.Covers(search.Sequence) ? recent.Find(ref search) : null;
        chunk ??= _root.Find(ref search);
        ScanSteps += search.Steps;
        if (chunk is null)
        {
            return false;
        }

        _recent = chunk;
        sequence = search.Sequence;
        slot = chunk.SlotAt(sequence);
        return true;
    }

    private Chunk? FindChunk(ulong sequence)
    {
        if (_recent is { } recent && recent.Covers(sequence))
        {
            return recent;
        }

        SequenceNode? node = _root is not null && _root.Covers(sequence) ? _root : null;
        while (node is Branch branch)
        {
            node = branch.ChildAt(sequence);
        }

        var chunk = (Chunk?)node;
        _recent = chunk;
        return chunk;
    }

    private Chunk GetOrAddChunk(ulong sequence)
    {
        if (FindChunk(sequence) is not { } chunk)
        {
            chunk = new Chunk(sequence, _spare);
            _spare = [];
            _root = _root is null ? chunk : Branch.Join(_root, chunk);
        }

        return chunk;
    }

    private void Release(Chunk empty)
    {
        _spare = empty.Release();
        _recent = null;
        _root = (_root as Branch)?.Collapse();
    }
}
