using System.Numerics;
using System.Runtime.CompilerServices;
using JobNode.Jobs.Snapshots;

namespace JobNode.Jobs.Collections;

/// <summary>
/// An open-addressing hash table from 128-bit keys to slots, with linear probing and tombstone-free deletion (Knuth, TAOCP vol.
/// 3, section 6.4, Algorithms L and R). Uses 5 to 11 bytes per key.
/// </summary>
/// <remarks>
/// Partitions resize independently, so a resize rehashes only a few thousand keys even when the index holds ten million. Each
/// entry packs slot + 1 with a tag taken from the hash. The tag rejects most mismatches without loading the key, which would be a
/// cache miss.
/// </remarks>
/// <param name="keyAt">Returns the key stored in a slot. The index does not store keys itself.</param>
internal sealed class SlotIndex(Func<int, UInt128> keyAt)
{
    private const int PartitionBits = 12;
    private const int MinPartitionCapacity = 4;

    /// <summary>Smaller partitions grow fourfold, since a resize costs a cache miss per key. That wastes at most 2 MB.</summary>
    private const int SmallPartitionCapacity = 128;
    private const int SlotBits = 25;
    private const uint SlotMask = (1U << SlotBits) - 1;

    /// <summary>A resize loads this many keys before it uses any, so that their cache misses overlap.</summary>
    private const int KeysAtOnce = 32;

    private readonly uint[]?[] _partitions = new uint[1 << PartitionBits][];
    private readonly int[] _counts = new int[1 << PartitionBits];

    /// <summary>Receives what a prefetch loads. The compiler would drop an unused load, even a volatile one.</summary>
    private uint _prefetched;

    /// <summary>The total number of buckets, at four bytes each.</summary>
    public int Capacity => _partitions.Sum(table => table?.Length ?? 0);

    /// <summary>Returns the key's slot, or -1.</summary>
    public int Find(UInt128 key)
    {
        ulong hash = StateHash.HashKey(key);
        uint[]? table = _partitions[PartitionOf(hash)];
        return table is null ? -1 : SlotOf(table[Probe(table, hash, key)]);
    }

    /// <summary>Returns the slot that most likely holds a key, or -1. It loads no item, and so cannot be sure.</summary>
    public int Guess(UInt128 key)
    {
        ulong hash = StateHash.HashKey(key);
        uint[]? table = _partitions[PartitionOf(hash)];
        return table is null ? -1 : SlotOf(table[FindTag(table, hash, HomeOf(hash))]);
    }

    /// <summary>Loads a key's bucket into the CPU cache. The misses of consecutive calls overlap.</summary>
    public void Prefetch(UInt128 key)
    {
        ulong hash = StateHash.HashKey(key);
        if (_partitions[PartitionOf(hash)] is { } table)
        {
            _prefetched ^= table[HomeOf(hash) & (table.Length - 1)] ^ (uint)_counts[PartitionOf(hash)];
        }
    }

    /// <summary>Bulk-loads the index from a new table in which slots [0, slots) are all occupied.</summary>
    public void Build(int slots)
    {
        // Inserting in hash order keeps one partition at a time in the CPU cache, which is many times faster.
        const int ChunkSize = 1 << 20;
        uint capacity = BitOperations.RoundUpToPowerOf2((uint)(slots / _partitions.Length / 3 * 4));
        for (int partition = 0; capacity > MinPartitionCapacity && partition < _partitions.Length; partition++)
        {
            _partitions[partition] = new uint[capacity];
        }

        ulong[] hashes = new ulong[Math.Min(slots, ChunkSize)];
        for (int first = 0; first < slots; first += hashes.Length)
        {
            Span<ulong> chunk = hashes.AsSpan(0, Math.Min(hashes.Length, slots - first));
            for (int i = 0; i < chunk.Length; i++)
            {
                chunk[i] = (StateHash.HashKey(keyAt(first + i)) & ~(ulong)SlotMask) | (uint)(first + i);
            }

            chunk.Sort();
            foreach (ulong hash in chunk)
            {
                Add(hash, (int)(hash & SlotMask));
            }
        }
    }

    /// <summary>Adds a new key. The slot must already contain it.</summary>
    public void Add(UInt128 key, int slot) => Add(StateHash.HashKey(key), slot);

    private void Add(ulong hash, int slot)
    {
        Invariant.That((uint)slot < SlotMask, "an indexed slot exists");
        int partition = PartitionOf(hash);
        uint[] table = _partitions[partition] ??= new uint[MinPartitionCapacity];
        if (4 * (_counts[partition] + 1) > 3 * table.Length)
        {
            int growth = table.Length < SmallPartitionCapacity ? 4 : 2;
            table = Resize(table, growth * table.Length);
            _partitions[partition] = table;
        }

        int mask = table.Length - 1;
        int bucket = HomeOf(hash) & mask;
        while (table[bucket] != 0)
        {
            bool isSameKey = HasTag(table[bucket], hash) && keyAt(SlotOf(table[bucket])) == keyAt(slot);
            Invariant.That(!isSameKey, "a key is indexed once");
            bucket = (bucket + 1) & mask;
        }

        table[bucket] = ((uint)hash & ~SlotMask) | ((uint)slot + 1);
        _counts[partition]++;
    }

    /// <summary>Removes a key. Must be called before the slot is cleared.</summary>
    public void Remove(UInt128 key)
    {
        ulong hash = StateHash.HashKey(key);
        int partition = PartitionOf(hash);
        uint[]? table = _partitions[partition];
        Invariant.That(table is not null, "a removed key has a partition");
        int hole = Probe(table, hash, key);
        Invariant.That(table[hole] != 0, "a removed key is in the index");
        CloseHole(table, hole);
        _counts[partition]--;
        Invariant.That(_counts[partition] >= 0, "a partition's count is not negative");
        if (table.Length > MinPartitionCapacity && 8 * _counts[partition] < table.Length)
        {
            _partitions[partition] = Resize(table, table.Length / 2);
        }
    }

    /// <summary>Backward-shift deletion (Algorithm R). An entry is never moved before its home bucket.</summary>
    private void CloseHole(uint[] table, int hole)
    {
        int mask = table.Length - 1;
        int next = hole;
        while (true)
        {
            next = (next + 1) & mask;
            if (table[next] == 0)
            {
                table[hole] = 0;
                return;
            }

            int home = HomeOf(StateHash.HashKey(keyAt(SlotOf(table[next])))) & mask;
            int distanceFromHome = (next - home) & mask;
            int distanceFromHole = (next - hole) & mask;
            if (distanceFromHome >= distanceFromHole)
            {
                table[hole] = table[next];
                hole = next;
            }
        }
    }

    private uint[] Resize(uint[] table, int capacity)
    {
        var resized = new uint[capacity];
        int mask = capacity - 1;
        Span<(uint Entry, UInt128 Key)> batch = stackalloc (uint, UInt128)[KeysAtOnce];
        for (int next = 0; next < table.Length;)
        {
            int count = 0;
            for (; next < table.Length && count < batch.Length; next++)
            {
                // An empty bucket is copied too, but not counted, so the next one overwrites it.
                batch[count].Entry = table[next];
                count += table[next] != 0 ? 1 : 0;
            }

            foreach (ref (uint Entry, UInt128 Key) item in batch[..count])
            {
                item.Key = keyAt(SlotOf(item.Entry));
            }

            foreach ((uint entry, UInt128 key) in batch[..count])
            {
                int bucket = HomeOf(StateHash.HashKey(key)) & mask;
                while (resized[bucket] != 0)
                {
                    bucket = (bucket + 1) & mask;
                }

                resized[bucket] = entry;
            }
        }

        return resized;
    }

    /// <summary>Returns the bucket that holds the key, or the empty bucket where it would be inserted.</summary>
    private int Probe(uint[] table, ulong hash, UInt128 key)
    {
        int bucket = FindTag(table, hash, HomeOf(hash));
        while (table[bucket] != 0 && keyAt(SlotOf(table[bucket])) != key)
        {
            bucket = FindTag(table, hash, bucket + 1);
        }

        return bucket;
    }

    /// <summary>Returns the next bucket that has the hash's tag or is empty, wrapping around at the end.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int FindTag(uint[] table, ulong hash, int start)
    {
        int mask = table.Length - 1;
        int bucket = start & mask;
        while (table[bucket] != 0 && !HasTag(table[bucket], hash))
        {
            bucket = (bucket + 1) & mask;
        }

        return bucket;
    }

    private static int SlotOf(uint entry) => (int)(entry & SlotMask) - 1;

    private static bool HasTag(uint entry, ulong hash) => ((entry ^ (uint)hash) & ~SlotMask) == 0;

    // Hash layout, from the high bits down: partition, home bucket, tag.
    private static int PartitionOf(ulong hash) => (int)(hash >> (64 - PartitionBits));

    private static int HomeOf(ulong hash) => (int)(hash >> 32);
}
