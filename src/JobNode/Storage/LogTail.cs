using System.Runtime.InteropServices;
using DotNext.IO.Log;

namespace JobNode.Storage;

/// <summary>
/// The log entries that are still in the journal. The content of the older ones is only on disk. Not synchronized.
/// </summary>
/// <param name="maxCachedBytes">How much content to keep in memory.</param>
internal sealed class LogTail(long maxCachedBytes = 8 << 20)
{
    /// <summary>A message has at most this many bytes of entries, because it is held in memory.</summary>
    private const long MaxMessageBytes = 8 << 20;

    private readonly List<JournalEntry> _entries = [];
    private long _cachedBytes;
    private int _evicted;

    public bool IsEmpty => _entries.Count == 0;

    /// <summary>The index of the first entry, or of the next one if there is none.</summary>
    public long FirstIndex => IsEmpty ? LastIndex + 1 : _entries[0].Index;

    /// <summary>The index of the last entry of the log, which may only be in the snapshot.</summary>
    public long LastIndex { get; private set; }

    public JournalEntry? Find(long index) =>
        index >= FirstIndex && index <= LastIndex ? _entries[(int)(index - FirstIndex)] : null;

    public JournalEntry[] Slice(long firstIndex, long lastIndex) =>
        [.. CollectionsMarshal.AsSpan(_entries)[(int)(firstIndex - FirstIndex)..(int)(lastIndex - FirstIndex + 1)]];

    /// <summary>Returns the next entries for a message: at least the first one, and no more than fit.</summary>
    /// <param name="first">The index of the first one.</param>
    /// <param name="include">Where it is false, the message ends.</param>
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

    /// <summary>Returns the last change of the voters up to an index, or null.</summary>
    public JournalEntry? FindConfiguration(long lastIndex) =>
        _entries.FindLast(entry => entry.IsConfiguration && entry.Index <= lastIndex);

    /// <summary>Adds an entry, which replaces all from its index on. After a gap, the earlier ones are useless.</summary>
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

    /// <summary>Keeps only so many bytes in memory, and the rest on disk.</summary>
    /// <returns>How many there are now.</returns>
    public long Evict(long maxBytes)
    {
        while (_cachedBytes > maxBytes && _evicted < _entries.Count && _entries[_evicted].TryEvict())
        {
            _cachedBytes -= _entries[_evicted++].Length;
        }

        return _cachedBytes;
    }

    /// <summary>Removes all entries. The next one comes after this index.</summary>
    public void Clear(long lastIndex)
    {
        RemoveRange(0, _entries.Count);
        LastIndex = lastIndex;
    }

    /// <exception cref="IntegrityException">An entry between the snapshot and the first one is missing.</exception>
    public void RequireAllAfter(long snapshotIndex)
    {
        if (!IsEmpty && FirstIndex > snapshotIndex + 1)
        {
            throw new IntegrityException($"the log lacks the entries from {snapshotIndex + 1} to {FirstIndex - 1}");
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
