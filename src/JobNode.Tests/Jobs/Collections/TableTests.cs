using System.Runtime.CompilerServices;
using JobNode.Jobs;
using JobNode.Jobs.Collections;
using JobNode.Tests.Support;

namespace JobNode.Tests.Jobs.Collections;

public sealed class TableTests
{
    [Theory]
    [Seeds(20, quick: 3, First = 0)]
    public void It_behaves_like_a_dictionary_however_it_grows_and_shrinks(int seed)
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

            table.Pack(random.Next(200_000));
            Assert.Equal((model.Count, table.RecomputeChecksum()), (table.Count, table.Checksum));
            Assert.DoesNotContain(model, item => item.Value != table.Find(item.Key));
        }
    }

    [Fact]
    public void A_frozen_view_keeps_only_the_old_values_that_it_has_not_read()
    {
        var table = new Table<KeyRecord>();
        int[] slots = [.. Enumerable.Range(1, 10_000).Select(key => table.Add(new KeyRecord { Key = (UInt128)key }))];
        using FrozenTable<KeyRecord> view = table.Freeze();
        Assert.Equal((UInt128)1, view.Take(slots[0]).Key);

        table.Remove(slots[0]);
        table.Add(new KeyRecord { Key = 20_000 });
        table.Add(new KeyRecord { Key = 20_001 });
        Assert.Equal(0, view.SavedBytes);

        table.Replace(slots[1], table[slots[1]] with { Job = 7 });
        table.Replace(slots[1], table[slots[1]] with { Job = 8 });
        table.Remove(slots[^1]);
        table.Add(new KeyRecord { Key = 20_002 });
        Assert.InRange(view.SavedBytes, 1, 6 * Unsafe.SizeOf<KeyRecord>());

        Assert.Equal(
            Enumerable.Range(2, 9_999).Select(key => new KeyRecord { Key = (UInt128)key }),
            Enumerable.Range(0, view.SlotCount).Select(view.Take).Where(item => item.Key != UInt128.Zero));
        Assert.Equal(0, view.SavedBytes);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(10)]
    [InlineData(500)]
    public void Packing_releases_the_free_slots_between_the_items_that_remain(int oneIn)
    {
        var table = new Table<KeyRecord>();
        int[] slots = [.. Enumerable.Range(1, 50_000).Select(key => table.Add(new KeyRecord { Key = (UInt128)key }))];
        Array.ForEach([.. slots.Where(slot => slot % oneIn != 0)], table.Remove);
        long free = table.FreeBytes;

        table.Pack(free / 2);
        Assert.InRange(table.FreeBytes, 0.45 * free, 0.5 * free);
        table.Pack(free);
        Assert.InRange(table.FreeBytes, 0, 0.01 * free);

        Assert.All(slots, slot => Assert.Equal(slot % oneIn == 0 ? slot : -1, table.Find((UInt128)(slot + 1))));
        Assert.Equal(default, table[1]);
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

        Assert.InRange(table.IndexCapacity, 1, capacity / 8);
        Assert.InRange(table.FreeBytes, 1, Table<KeyRecord>.ChunkSlots * Unsafe.SizeOf<KeyRecord>());

        Assert.Equal(slots[0], table.Find(1));
        Assert.Equal(Items, Enumerable.Range(2, Items).Select(key => table.Add(new KeyRecord { Key = (UInt128)key })).Max());
    }
}
