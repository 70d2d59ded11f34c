using System.Runtime.CompilerServices;

namespace JobNode.Jobs.Collections;

/// <summary>A <see cref="FrozenTable{T}"/>, whatever its items are.</summary>
internal interface IFrozenTable : IDisposable
{
    /// <summary>The memory of the old values that it holds.</summary>
    long SavedBytes { get; }
}

/// <summary>
/// The items that a <see cref="Table{T}"/> had at one moment. The view reads the table itself, and keeps only the old values of
/// items that change before they are taken. So it must not be used while the table is changing.
/// </summary>
/// <param name="table">The table.</param>
/// <param name="unchanged">Bitmap of the slots whose items have been neither changed nor taken.</param>
/// <param name="views">The table's views, which this one leaves when it is disposed.</param>
internal sealed class FrozenTable<T>(Table<T> table, ulong[] unchanged, List<FrozenTable<T>> views) : IFrozenTable
    where T : struct, ITableItem
{
    private const int SlotsPerWord = 64;

    /// <summary>A dictionary's entry and bucket for an item, of which up to half are unused.</summary>
    private static readonly int SavedItemBytes = 2 * (Unsafe.SizeOf<T>() + 20);

    private Dictionary<int, T>? _saved = [];

    /// <summary>Every item's slot is below this number.</summary>
    public int SlotCount => unchanged.Length * SlotsPerWord;

    public long SavedBytes => (long)(_saved?.Count ?? 0) * SavedItemBytes;

    /// <summary>The slots whose old values it holds.</summary>
    public IReadOnlyCollection<int> SavedSlots => Saved.Keys;

    private Dictionary<int, T> Saved => _saved ?? throw new ObjectDisposedException(nameof(FrozenTable<>));

    /// <summary>Returns the default value if the slot was free, or its item has been taken.</summary>
    public T Take(int slot)
    {
        if (Saved.Remove(slot, out T item))
        {
            if (Saved.Count <= Saved.Capacity / 4)
            {
                Saved.TrimExcess();
            }

            return item;
        }

        item = IsUnchanged(slot) ? table[slot] : default;
        Clear(slot);
        return item;
    }

    public void BeforeChange(int slot)
    {
        if (slot < SlotCount && IsUnchanged(slot))
        {
            Saved.Add(slot, table[slot]);
            Clear(slot);
        }
    }

    public void Dispose()
    {
        views.Remove(this);
        _saved = null;
    }

    private bool IsUnchanged(int slot) => (unchanged[slot / SlotsPerWord] & (1UL << slot)) != 0;

    private void Clear(int slot) => unchanged[slot / SlotsPerWord] &= ~(1UL << slot);
}
