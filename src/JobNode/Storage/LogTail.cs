using System.Runtime.InteropServices;
using DotNext.IO.Log;

namespace JobNode.Storage;

/// <summary>
/// The log entries that the journal still holds. Only the newest have their content cached in memory. Not thread-safe.
/// </summary>
/// <param name="maxCachedBytes">The size limit of the content cache.</param>
internal sealed class LogTail(long maxCachedBytes = 8 << 20)
{
    /// <summary>Caps the entries in one replication message, which is buffered in memory.</summary>
    private const long MaxMessageBytes = 8 << 20;

    private readonly List<JournalEntry> _entries = [];
    private long _cachedBytes;
    private int _evicted;

    public bool IsEmpty => _entries.Count == 0;

    /// <summary>The index of the first entry, or <see cref="LastIndex"/> + 1 if there is none.</summary>
    public long FirstIndex => IsEmpty ? LastIndex + 1 : _entries[0].Index;

    /// <summary>The last index of the log. That entry may exist only in the snapshot.</summary>
    public long LastIndex { get; private set; }

    public JournalEntry? Find(long index) =>
        index >= FirstIndex && index <= LastIndex ? _entries[(int)(index - FirstIndex)] : null;

    public JournalEntry[] Slice(long firstIndex, long lastIndex) =>
        [.. CollectionsMarshal.AsSpan(_entries)[(int)(firstIndex - FirstIndex)..(int)(lastIndex - FirstIndex + 1)]];

    /// <summary>Returns the entries for one replication message. The first entry is exempt from the size limit.</summary>
    /// <param name="first">The index to start at.</param>
    /// <param name="include">The message ends before the first entry that fails this test.</param>
    public JournalEntry[] TakeMessage(long first, Predicate<JournalEntry> include)
    {
        long end = first;
        for (long bytes = 0; Find(end) is { } entry && include(entry); end++)
        {
            bytes += entry.Length;
            if (end > first && bytes > MaxMessageBytes)
            {
                break;
            }
        }

        return end == first ? [] : Slice(first, end - 1);
    }

    /// <summary>Returns the last configuration entry at or before an index, or null.</summary>
    public JournalEntry? FindConfiguration(long lastIndex) =>
        _entries.FindLast(entry => entry.IsConfiguration && entry.Index <= lastIndex);

    /// <summary>Appends an entry, truncating the log from its index on. An entry after a gap discards all earlier ones.</summary>
    public void Add(JournalEntry entry)
    {
        if (entry.Index > LastIndex + 1)
        {
            Clear(entry.Index - 1);
        }

        RemoveRange((int)Math.Max(0, entry.Index - FirstIndex), _entries.Count);
        _entries.Add(entry);
        LastIndex = entry.Index;
        _cachedBytes += entry.Length;
        Evict(maxCachedBytes);
    }

    /// <summary>
    /// Evicts cached content, oldest first, down to <paramref name="maxBytes"/>. Unwritten entries stay cached.
    /// </summary>
    /// <returns>The number of bytes still cached.</returns>
    public long Evict(long maxBytes)
    {
        while (_cachedBytes > maxBytes && _evicted < _entries.Count && _entries[_evicted].TryEvict())
        {
            _cachedBytes -= _entries[_evicted].Length;
            _evicted++;
        }

        return _cachedBytes;
    }

    /// <summary>Removes all entries. The log continues at <paramref name="lastIndex"/> + 1.</summary>
    public void Clear(long lastIndex)
    {
        RemoveRange(0, _entries.Count);
        LastIndex = lastIndex;
    }

    /// <exception cref="IntegrityException">There is a gap between the snapshot and the first entry.</exception>
    public void RequireAllAfter(long snapshotIndex)
    {
        if (!IsEmpty && FirstIndex > snapshotIndex + 1)
        {
            throw new IntegrityException($"log entries {snapshotIndex + 1} to {FirstIndex - 1} are missing");
        }
    }

    public void RemoveBefore(long index) => RemoveRange(0, (int)Math.Clamp(index - FirstIndex, 0, _entries.Count));

    private void RemoveRange(int start, int end)
    {
        for (int i = Math.Max(start, _evicted); i < end; i++)
        {
            _cachedBytes -= _entries[i].Length;
        }

        _evicted -= Math.Clamp(_evicted - start, 0, end - start);
        _entries.RemoveRange(start, end - start);
    }
}
