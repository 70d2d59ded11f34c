using System.Numerics;
using System.Runtime.CompilerServices;

namespace JobNode.Jobs.Collections;

/// <summary>An item of a <see cref="Table{T}"/>. The key must be nonzero; zero marks a free slot.</summary>
internal interface ITableItem
{
    UInt128 Key { get; }

    /// <summary>The item's contribution to the state checksum.</summary>
    UInt128 Hash();
}

/// <summary>The memory of a <see cref="Table{T}"/>, whatever its items are.</summary>
internal interface ITable
{
    /// <summary>The size of the free slots that take memory.</summary>
    long FreeBytes { get; }

    /// <summary>Releases about this much of <see cref="FreeBytes"/>, as far as it can. No item changes its slot.</summary>
    void Pack(long bytes);
}

/// <summary>
/// A table of structs, addressable by slot and by key, that maintains the sum of its items' hashes. Items are stored inline in
/// fixed-size chunks. Empty chunks take no memory, and sparse ones can be packed.
/// </summary>
/// <remarks>
/// Chunks are sized for the large object heap: the GC would copy smaller ones twice while promoting them, and would let other
/// garbage grow in proportion. As a result, the heap for ten million jobs is barely larger than the jobs themselves. The pinned
/// object heap also avoids the copies, but never returns memory to the OS.
/// </remarks>
internal sealed class Table<T> : ITable
    where T : struct, ITableItem
{
    private const int LargeObjectBytes = 85_000;
    private const int SlotsPerWord = 64;

    /// <summary>Packing a chunk with less than one free slot in this many would hardly pay for its positions.</summary>
    private const int MinPackedShare = 16;

    private static readonly int _shift = BitOperations.Log2((uint)(LargeObjectBytes / Unsafe.SizeOf<T>())) + 1;

    /// <summary>Shared by all empty chunks, and never written.</summary>
    private static readonly T[] _empty = new T[ChunkSlots];

    private readonly SlotIndex _index;
    private readonly Stack<int> _nonFullChunks = [];
    private readonly List<FrozenTable<T>> _views = [];

    /// <summary>A packed chunk is shorter than the others. It holds a default item, and then those that were in use.</summary>
    private T[][] _chunks = [];

    /// <summary>For a packed chunk, the position of each slot's item; otherwise null.</summary>
    private ushort[]?[] _positions = [];
    private int[] _chunkCounts = [];

    /// <summary>The total length of the chunks that are not empty.</summary>
    private long _allocatedSlots;
    private int _nextToPack;

    /// <summary>Bitmap of occupied slots.</summary>
    private ulong[] _usedBits = [];

    /// <summary>
    /// The sum of the hashes of all items but <see cref="_lastReplaced"/>. That item tends to be replaced again, as a batch is
    /// for each of its jobs.
    /// </summary>
    private UInt128 _checksum;
    private int _lastReplaced = -1;

    public Table() => _index = new SlotIndex(slot => this[slot].Key);

    public static int ChunkSlots => 1 << _shift;

    /// <summary>The memory of an item, with about two buckets of the index and a place in a queue.</summary>
    public static long ItemBytes => Unsafe.SizeOf<T>() + (3 * sizeof(int));

    public long Bytes => Count * ItemBytes;

    public int Count { get; private set; }

    /// <summary>High-water mark: every slot ever used is below this number. Free slots hold the default value.</summary>
    public int SlotCount { get; private set; }

    public long FreeBytes => (_allocatedSlots - Count) * Unsafe.SizeOf<T>();

    /// <summary>The number of buckets in the index, at four bytes each.</summary>
    public int IndexCapacity => _index.Capacity;

    public UInt128 Checksum => _checksum + (_lastReplaced < 0 ? 0 : this[_lastReplaced].Hash());

    private int ChunkCount => (SlotCount + ChunkSlots - 1) >> _shift;

    public ref readonly T this[int slot] => ref At(slot);

    /// <summary>Returns the item's slot, or -1.</summary>
    public int Find(UInt128 key) => Count == 0 ? -1 : _index.Find(key);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryFind(UInt128 key, out int slot)
    {
        slot = Find(key);
        return slot >= 0;
    }

    /// <inheritdoc cref="SlotIndex.Guess"/>
    public int Guess(UInt128 key) => _index.Guess(key);

    /// <inheritdoc cref="SlotIndex.Prefetch"/>
    public void Prefetch(UInt128 key) => _index.Prefetch(key);

    /// <summary>
    /// Like <see cref="Find"/>, but first tries slot + step, where slot is the previous hit and step is 1 or -1. Related items
    /// usually have the same order in their tables, so this tends to avoid a cache miss.
    /// </summary>
    public int FindAdjacent(int slot, int step, UInt128 key)
    {
        int adjacent = slot + step;
        bool isHit = (uint)adjacent < (uint)SlotCount && this[adjacent].Key == key;
        return isHit ? adjacent : Find(key);
    }

    public int Add(in T item)
    {
        int slot = Restore(item);
        _index.Add(item.Key, slot);
        return slot;
    }

    /// <summary>Adds an item without indexing it. Lookups by key miss it until <see cref="BuildIndex"/> is called.</summary>
    public int Restore(in T item)
    {
        Invariant.That(item.Key != UInt128.Zero, "a key is not zero");
        _checksum += item.Hash();
        int chunk = _nonFullChunks.Count > 0 ? _nonFullChunks.Peek() : AddChunk();
        int word = chunk * (ChunkSlots / SlotsPerWord);
        while (_usedBits[word] == ulong.MaxValue)
        {
            word++;
        }

        Unpack(chunk);
        int bit = BitOperations.TrailingZeroCount(~_usedBits[word]);
        _usedBits[word] |= 1UL << bit;
        Count++;
        _chunkCounts[chunk]++;
        if (_chunkCounts[chunk] == ChunkSlots)
        {
            _nonFullChunks.Pop();
        }

        int slot = (word * SlotsPerWord) + bit;
        SlotCount = Math.Max(SlotCount, slot + 1);
        At(slot) = item;
        return slot;
    }

    public void BuildIndex() => _index.Build(SlotCount);

    public void Replace(int slot, in T item)
    {
        ref T current = ref GetWritable(slot);
        Invariant.That(current.Key == item.Key, "an item keeps its key");
        if (slot != _lastReplaced)
        {
            _checksum = Checksum - current.Hash();
            _lastReplaced = slot;
        }

        current = item;
    }

    public void Remove(int slot)
    {
        ref readonly T item = ref this[slot];
        Invariant.That(item.Key != UInt128.Zero, "a removed item is in the table");
        _checksum = Checksum - item.Hash();
        _lastReplaced = -1;
        _index.Remove(item.Key);
        _usedBits[slot / SlotsPerWord] &= ~(1UL << slot);
        Count--;
        int chunk = slot >> _shift;
        if (_chunkCounts[chunk] == ChunkSlots)
        {
            _nonFullChunks.Push(chunk);
        }

        GetWritable(slot) = default;
        _chunkCounts[chunk]--;
        if (_chunkCounts[chunk] == 0)
        {
            SetChunk(chunk, _empty, positions: null);
        }
    }

    /// <summary>Returns a view of the items as they are now. This copies one bit per slot.</summary>
    public FrozenTable<T> Freeze()
    {
        var view = new FrozenTable<T>(this, _usedBits[..(ChunkCount * (ChunkSlots / SlotsPerWord))], _views);
        _views.Add(view);
        return view;
    }

    public void Pack(long bytes)
    {
        // Chunks that are far fuller than the average are not worth copying.
        long target = FreeBytes - bytes;
        long minFreeSlots = Math.Max(ChunkSlots / MinPackedShare, (_allocatedSlots - Count) / Math.Max(1, 2 * ChunkCount));
        for (int left = ChunkCount; left > 0 && FreeBytes > target; left--)
        {
            _nextToPack = (_nextToPack + 1) % ChunkCount;
            if (AllocatedSlotsOf(_nextToPack) - _chunkCounts[_nextToPack] >= minFreeSlots)
            {
                PackChunk(_nextToPack);
            }
        }
    }

    public UInt128 RecomputeChecksum()
    {
        UInt128 sum = 0;
        for (int slot = 0; slot < SlotCount; slot++)
        {
            if (this[slot].Key != UInt128.Zero)
            {
                sum += this[slot].Hash();
            }
        }

        return sum;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ref T At(int slot)
    {
        T[] items = _chunks[slot >> _shift];
        int position = slot & (ChunkSlots - 1);
        if (items.Length != ChunkSlots)
        {
            position = _positions[slot >> _shift]![position];
        }

        return ref items[position];
    }

    /// <summary>Returns an item that is about to change, once the frozen views have saved it.</summary>
    private ref T GetWritable(int slot)
    {
        Invariant.That((uint)slot < (uint)SlotCount, "a changed slot exists");
        for (int i = 0; i < _views.Count; i++)
        {
            _views[i].BeforeChange(slot);
        }

        return ref At(slot);
    }

    private void PackChunk(int chunk)
    {
        var items = new T[_chunkCounts[chunk] + 1];
        ushort[] positions = new ushort[ChunkSlots];
        ushort last = 0;
        for (int i = 0; i < ChunkSlots; i++)
        {
            ref readonly T item = ref this[(chunk << _shift) + i];
            if (item.Key != UInt128.Zero)
            {
                last++;
                items[last] = item;
                positions[i] = last;
            }
        }

        SetChunk(chunk, items, positions);
    }

    /// <summary>Gives every slot of an empty or packed chunk its own memory.</summary>
    private void Unpack(int chunk)
    {
        if (AllocatedSlotsOf(chunk) == ChunkSlots)
        {
            return;
        }

        var items = new T[ChunkSlots];
        for (int i = 0; _chunkCounts[chunk] > 0 && i < ChunkSlots; i++)
        {
            items[i] = this[(chunk << _shift) + i];
        }

        SetChunk(chunk, items, positions: null);
    }

    private int AllocatedSlotsOf(int chunk) => _chunks[chunk] == _empty ? 0 : _chunks[chunk].Length;

    private void SetChunk(int chunk, T[] items, ushort[]? positions)
    {
        _allocatedSlots -= AllocatedSlotsOf(chunk);
        _chunks[chunk] = items;
        _positions[chunk] = positions;
        _allocatedSlots += AllocatedSlotsOf(chunk);
    }

    private int AddChunk()
    {
        int chunk = SlotCount >> _shift;
        if (chunk == _chunks.Length)
        {
            int length = Math.Max(4, 2 * chunk);
            Array.Resize(ref _chunks, length);
            Array.Resize(ref _positions, length);
            Array.Resize(ref _chunkCounts, length);
            Array.Resize(ref _usedBits, length * (ChunkSlots / SlotsPerWord));
        }

        _chunks[chunk] = _empty;
        _nonFullChunks.Push(chunk);
        return chunk;
    }
}
