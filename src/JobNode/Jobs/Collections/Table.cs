using System.Numerics;
using System.Runtime.CompilerServices;

namespace JobNode.Jobs.Collections;

/// <summary>An item of a <see cref="Table{T}"/>. Its key is never zero.</summary>
internal interface ITableItem
{
    UInt128 Key { get; }

    /// <summary>Its part of the state's digest.</summary>
    UInt128 Hash();
}

/// <summary>
/// A table of structs that can be found by slot and by key, and the sum of their hashes. They are stored in fixed-size chunks,
/// without an object per item. Freezing copies only the list of chunks; a chunk is cloned before its first change after that. A
/// chunk without items takes no memory.
/// </summary>
/// <remarks>
/// Freed slots are cleared, so that readers of a frozen copy can recognize them. Chunks are large objects, because the garbage
/// collector would copy small ones twice, and let other garbage grow in proportion. This way, the heap for ten million jobs is
/// hardly larger than the jobs themselves. Pinned ones would not be copied either, but their memory would never be returned to
/// the system.
/// </remarks>
internal sealed class Table<T>
    where T : struct, ITableItem
{
    private const int LargeObjectBytes = 85_000;
    private const int SlotsPerWord = 64;

    private static readonly int _shift = BitOperations.Log2((uint)(LargeObjectBytes / Unsafe.SizeOf<T>())) + 1;

    /// <summary>Stands for all chunks without items. As its generation is never the current one, it is not changed.</summary>
    private static readonly T[] _empty = new T[ChunkSlots];

    private readonly SlotIndex _index;
    private readonly Stack<int> _nonFullChunks = [];
    private T[][] _chunks = [];
    private ulong[] _chunkGenerations = [];
    private int[] _chunkCounts = [];
    private ulong _generation = 1;

    /// <summary>A bit for each slot that is in use.</summary>
    private ulong[] _usedBits = [];

    public Table() => _index = new SlotIndex(slot => this[slot].Key);

    public static int ChunkSlots => 1 << _shift;

    public int Count { get; private set; }

    /// <summary>All slots ever used are below this number. Free ones hold the default value.</summary>
    public int SlotCount { get; private set; }

    /// <summary>Memory that the next items take first: free slots in chunks with items.</summary>
    public long FreeBytes => ((_chunkCounts.LongCount(count => count > 0) * ChunkSlots) - Count) * Unsafe.SizeOf<T>();

    /// <summary>Number of places in the index, of four bytes each.</summary>
    public int IndexCapacity => _index.Capacity;

    public UInt128 Digest { get; private set; }

    public ref readonly T this[int slot] => ref At(_chunks, slot);

    public static ref readonly T At(T[][] chunks, int slot) => ref chunks[slot >> _shift][slot & (ChunkSlots - 1)];

    /// <summary>Returns the item's slot, or -1.</summary>
    public int Find(UInt128 key) => Count == 0 ? -1 : _index.Find(key);

    /// <summary>Finds an item like <see cref="Find"/>, but looks first beside the slot found last: after it if the step is 1, or
    /// before it if that is -1. Items that belong together mostly have the same order in their tables, and then this avoids a
    /// cache miss.</summary>
    public int FindAdjacent(int slot, int step, UInt128 key) =>
        (uint)(slot + step) < (uint)SlotCount && this[slot + step].Key == key ? slot + step : Find(key);

    public int Add(in T item)
    {
        int slot = Restore(item);
        _index.Add(item.Key, slot);
        return slot;
    }

    /// <summary>Adds an item to a new table. It cannot be found before <see cref="BuildIndex"/>.</summary>
    public int Restore(in T item)
    {
        Invariant.That(item.Key != UInt128.Zero, "a key is not zero");
        Digest += item.Hash();
        int chunk = _nonFullChunks.Count > 0 ? _nonFullChunks.Peek() : AddChunk();
        int word = chunk * (ChunkSlots / SlotsPerWord);
        while (_usedBits[word] == ulong.MaxValue)
        {
            word++;
        }

        int bit = BitOperations.TrailingZeroCount(~_usedBits[word]);
        _usedBits[word] |= 1UL << bit;
        Count++;
        if (++_chunkCounts[chunk] == ChunkSlots)
        {
            _nonFullChunks.Pop();
        }

        int slot = (word * SlotsPerWord) + bit;
        SlotCount = Math.Max(SlotCount, slot + 1);
        GetWritable(slot) = item;
        return slot;
    }

    public void BuildIndex() => _index.Build(SlotCount);

    public void Replace(int slot, in T item)
    {
        ref T current = ref GetWritable(slot);
        Invariant.That(current.Key == item.Key, "an item keeps its key");
        Digest -= current.Hash();
        current = item;
        Digest += item.Hash();
    }

    public void Remove(int slot)
    {
        ref readonly T item = ref this[slot];
        Invariant.That(item.Key != UInt128.Zero, "a removed item is in the table");
        Digest -= item.Hash();
        _index.Remove(item.Key);
        _usedBits[slot / SlotsPerWord] &= ~(1UL << slot);
        Count--;
        int chunk = slot >> _shift;
        if (_chunkCounts[chunk]-- == ChunkSlots)
        {
            _nonFullChunks.Push(chunk);
        }

        if (_chunkCounts[chunk] == 0)
        {
            (_chunks[chunk], _chunkGenerations[chunk]) = (_empty, 0);
        }
        else
        {
            GetWritable(slot) = default;
        }
    }

    /// <summary>Returns a copy that never changes. Takes time proportional to the number of chunks.</summary>
    public FrozenChunks<T> Freeze()
    {
        int used = (SlotCount + ChunkSlots - 1) >> _shift;
        _generation++;
        return new FrozenChunks<T>(_chunks[..used], SlotCount);
    }

    public UInt128 RecomputeDigest()
    {
        UInt128 sum = 0;
        for (int slot = 0; slot < SlotCount; slot++)
        {
            sum += this[slot].Key == UInt128.Zero ? 0 : this[slot].Hash();
        }

        return sum;
    }

    /// <summary>A writable reference to an item, valid until the next <see cref="Freeze"/>.</summary>
    private ref T GetWritable(int slot)
    {
        Invariant.That((uint)slot < (uint)SlotCount, "a changed slot exists");
        int chunk = slot >> _shift;
        if (_chunkGenerations[chunk] != _generation)
        {
            T[] copy = new T[ChunkSlots];
            if (_chunks[chunk] != _empty)
            {
                _chunks[chunk].CopyTo(copy, 0);
            }

            _chunks[chunk] = copy;
            _chunkGenerations[chunk] = _generation;
        }

        return ref _chunks[chunk][slot & (ChunkSlots - 1)];
    }

    private int AddChunk()
    {
        int chunk = SlotCount >> _shift;
        if (chunk == _chunks.Length)
        {
            int length = Math.Max(4, 2 * chunk);
            Array.Resize(ref _chunks, length);
            Array.Resize(ref _chunkGenerations, length);
            Array.Resize(ref _chunkCounts, length);
            Array.Resize(ref _usedBits, length * (ChunkSlots / SlotsPerWord));
        }

        _chunks[chunk] = _empty;
        _nonFullChunks.Push(chunk);
        return chunk;
    }
}

/// <summary>The result of <see cref="Table{T}.Freeze"/>. Any thread may read it.</summary>
internal readonly struct FrozenChunks<T>(T[][] chunks, int slotCount)
    where T : struct, ITableItem
{
    /// <summary>Number of slots. Free ones hold the default value.</summary>
    public int SlotCount => slotCount;

    public ref readonly T this[int slot] => ref Table<T>.At(chunks, slot);
}
