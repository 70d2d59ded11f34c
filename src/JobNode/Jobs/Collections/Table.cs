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

/// <summary>
/// A copy-on-write table of structs, addressable by slot and by key, that maintains the sum of its items' hashes. Items are
/// stored inline in fixed-size chunks, and empty chunks take no memory. Freezing copies only the chunk list; until the view is
/// disposed, a frozen chunk is cloned on its next write.
/// </summary>
/// <remarks>
/// Freed slots are zeroed so that readers of a frozen view can skip them. Chunks are sized for the large object heap: the GC
/// would copy smaller ones twice while promoting them, and would let other garbage grow in proportion. As a result, the heap for
/// ten million jobs is barely larger than the jobs themselves. The pinned object heap also avoids the copies, but never returns
/// memory to the OS.
/// </remarks>
internal sealed class Table<T>
    where T : struct, ITableItem
{
    private const int LargeObjectBytes = 85_000;
    private const int SlotsPerWord = 64;

    private static readonly int _shift = BitOperations.Log2((uint)(LargeObjectBytes / Unsafe.SizeOf<T>())) + 1;

    /// <summary>Shared by all empty chunks. It is never written, because its generation is never the current one.</summary>
    private static readonly T[] _empty = new T[ChunkSlots];

    private readonly SlotIndex _index;
    private readonly Stack<int> _nonFullChunks = [];
    private T[][] _chunks = [];
    private ulong[] _chunkGenerations = [];
    private int[] _chunkCounts = [];
    private ulong _generation = 1;

    /// <summary>The number of frozen views that have not been disposed. Their threads decrement it.</summary>
    private int _views;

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

    /// <summary>The size of the free slots in non-empty chunks, which are reused before the table allocates.</summary>
    public long FreeBytes => ((_chunkCounts.LongCount(count => count > 0) * ChunkSlots) - Count) * Unsafe.SizeOf<T>();

    /// <summary>The number of buckets in the index, at four bytes each.</summary>
    public int IndexCapacity => _index.Capacity;

    public UInt128 Checksum => _checksum + (_lastReplaced < 0 ? 0 : this[_lastReplaced].Hash());

    public ref readonly T this[int slot] => ref At(_chunks, slot);

    public static ref readonly T At(T[][] chunks, int slot) => ref chunks[slot >> _shift][slot & (ChunkSlots - 1)];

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
        GetWritable(slot) = item;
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

        _chunkCounts[chunk]--;
        if (_chunkCounts[chunk] == 0)
        {
            _chunks[chunk] = _empty;
            _chunkGenerations[chunk] = 0;
        }
        else
        {
            GetWritable(slot) = default;
        }
    }

    /// <summary>Returns an immutable view in O(chunks) time.</summary>
    public FrozenChunks<T> Freeze()
    {
        int used = (SlotCount + ChunkSlots - 1) >> _shift;
        _generation++;
        Interlocked.Increment(ref _views);
        return new FrozenChunks<T>(_chunks[..used], SlotCount, onDisposed: () => Interlocked.Decrement(ref _views));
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

    /// <summary>
    /// Returns a writable reference, cloning the chunk if it is shared. Valid until the next <see cref="Freeze"/>.
    /// </summary>
    private ref T GetWritable(int slot)
    {
        Invariant.That((uint)slot < (uint)SlotCount, "a changed slot exists");
        int chunk = slot >> _shift;
        if (_chunkGenerations[chunk] != _generation)
        {
            T[] items = _chunks[chunk];
            if (items == _empty)
            {
                _chunks[chunk] = new T[ChunkSlots];
            }
            else if (Volatile.Read(ref _views) > 0)
            {
                _chunks[chunk] = [.. items];
            }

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

/// <summary>An immutable view created by <see cref="Table{T}.Freeze"/>. Any one thread may read and dispose it.</summary>
internal sealed class FrozenChunks<T>(T[][] chunks, int slotCount, Action onDisposed) : IDisposable
    where T : struct, ITableItem
{
    private T[][]? _chunks = chunks;

    /// <summary>The number of slots, including free ones, which hold the default value.</summary>
    public int SlotCount => slotCount;

    public ref readonly T this[int slot] =>
        ref Table<T>.At(_chunks ?? throw new ObjectDisposedException(nameof(FrozenChunks<>)), slot);

    /// <summary>
    /// Enumerates the items once, and lets go of each chunk that it has passed. Otherwise, a table whose items all change
    /// meanwhile would be in memory twice.
    /// </summary>
    public IEnumerable<T> Consume()
    {
        for (int slot = 0; slot < slotCount; slot++)
        {
            if (this[slot].Key != UInt128.Zero)
            {
                yield return this[slot];
            }

            if ((slot + 1) % Table<T>.ChunkSlots == 0)
            {
                _chunks![slot / Table<T>.ChunkSlots] = [];
            }
        }
    }

    public void Dispose()
    {
        if (Interlocked.Exchange(ref _chunks, null) is not null)
        {
            onDisposed();
        }
    }
}
