using System.Runtime.CompilerServices;
using JobNode.Jobs;
using JobNode.Jobs.Collections;

namespace JobNode.Tests.Jobs;

public sealed class TableTests
{
    [Fact]
    public void It_behaves_like_a_dictionary_however_it_grows_and_shrinks()
    {
        for (int seed = 0; seed < 20; seed++)
        {
            var random = new Random(seed);
            var table = new Table<KeyRecord>();
            var model = new Dictionary<UInt128, int>();
            for (int step = 0; step < 40; step++)
            {
                int count = random.Next(3_000);
                for (int i = 0; i < count; i++)
                {
                    var item = new KeyRecord { Key = (UInt128)random.Next(1, 1 << 30), Job = (UInt128)i };
                    if (model.TryAdd(item.Key, 0))
                    {
                        model[item.Key] = table.Add(item);
                    }
                }

                foreach (UInt128 key in model.Keys.Where(_ => random.Next(3) > 0).Take(random.Next(6_000)).ToArray())
                {
                    table.Remove(model[key]);
                    model.Remove(key);
                    Assert.Equal(-1, table.Find(key));
                }

                Assert.Equal((model.Count, table.RecomputeChecksum()), (table.Count, table.Checksum));
                Assert.DoesNotContain(model, item => item.Value != table.Find(item.Key));
            }
        }
    }

    [Fact]
    public void A_write_copies_a_chunk_only_while_a_frozen_view_may_read_it()
    {
        var table = new Table<KeyRecord>();
        int slot = table.Add(new KeyRecord { Key = 1 });
        bool Copies(UInt128 job)
        {
            ref readonly KeyRecord before = ref table[slot];
            table.Replace(slot, before with { Job = job });
            return !Unsafe.AreSame(in before, in table[slot]);
        }

        using FrozenChunks<KeyRecord> backup = table.Freeze();
        FrozenChunks<KeyRecord> snapshot = table.Freeze();
        snapshot.Dispose();
        snapshot.Dispose();
        Assert.True(Copies(job: 7));
        Assert.Equal(UInt128.Zero, backup[slot].Job);
        Assert.Throws<ObjectDisposedException>(() => snapshot[slot].Job);

        table.Freeze().Dispose();
        backup.Dispose();
        Assert.False(Copies(job: 8));
    }

    [Fact]
    public void It_releases_the_memory_of_removed_items()
    {
        const int Items = 200_000;
        var table = new Table<KeyRecord>();
        int[] slots = [.. Enumerable.Range(1, Items).Select(key => table.Add(new KeyRecord { Key = (UInt128)key }))];
        int capacity = table.IndexCapacity;
        foreach (int slot in slots[1..])
        {
            table.Remove(slot);
        }

        // All empty chunks share one array.
        FrozenChunks<KeyRecord> frozen = table.Freeze();
        int chunks = Items / Table<KeyRecord>.ChunkSlots;
        Assert.All(Enumerable.Range(1, chunks - 1), chunk => Assert.True(Unsafe.AreSame(
            in frozen[Table<KeyRecord>.ChunkSlots], in frozen[chunk * Table<KeyRecord>.ChunkSlots])));
        Assert.InRange(table.IndexCapacity, 1, capacity / 8);
        Assert.InRange(table.FreeBytes, 1, Table<KeyRecord>.ChunkSlots * Unsafe.SizeOf<KeyRecord>());

        Assert.Equal(slots[0], table.Find(1));
        Assert.Equal(Items, Enumerable.Range(2, Items).Select(key => table.Add(new KeyRecord { Key = (UInt128)key })).Max());
        Assert.Equal(default, frozen[slots[1]]);
    }
}
