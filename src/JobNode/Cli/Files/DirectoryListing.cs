using System.Buffers.Binary;
using System.Runtime.InteropServices;
using JobNode.Platform;

namespace JobNode.Cli.Files;

/// <summary>A directory's entries, in such an order that a walk yields the files sorted by their whole paths.</summary>
/// <remarks>All names share one buffer, because cache misses would take longer than reading the directory.</remarks>
internal sealed class DirectoryListing
{
    /// <summary>
    /// The names of the entries. A directory's is followed by a slash, as in its files' paths. Each ends with a zero, which no
    /// name contains.
    /// </summary>
    private readonly List<byte> _names = [];
    private readonly List<Entry> _entries = [];

    private DirectoryListing(byte[] directory)
    {
        FileSystem.Current.List(directory, (name, type) =>
        {
            if (type == FileType.Unknown)
            {
                type = FileSystem.Current.Stat([.. directory, (byte)'/', .. name], followsLinks: false).Type;
            }

            _entries.Add(new Entry(_names.Count, name.Length, type));
            _names.AddRange(name);
            _names.AddRange(type == FileType.Directory ? "/\0"u8 : "\0"u8);
            return true;
        });

        // The padding lets the sort read a whole key at the end of the last name.
        _names.AddRange(new byte[sizeof(ulong)]);
        Sort(CollectionsMarshal.AsSpan(_entries), new ulong[_entries.Count], offset: 0);
    }

    /// <summary>Returns the paths of the entries.</summary>
    /// <param name="directory">The directory.</param>
    /// <param name="prefix">What to put before each name.</param>
    /// <exception cref="IOException">The directory cannot be read.</exception>
    public static IEnumerable<(byte[] Path, FileType Type)> Of(byte[] directory, byte[] prefix)
    {
        var listing = new DirectoryListing(directory);
        return listing._entries.Select(entry => ((byte[])[.. prefix, .. listing.From(entry.Start)[..entry.Length]], entry.Type));
    }

    private ReadOnlySpan<byte> From(int start) => CollectionsMarshal.AsSpan(_names)[start..];

    /// <summary>Sorts by eight bytes at a time, which is several times as fast as comparing names.</summary>
    private void Sort(Span<Entry> entries, Span<ulong> keys, int offset)
    {
        for (int i = 0; i < entries.Length; i++)
        {
            keys[i] = BinaryPrimitives.ReadUInt64BigEndian(From(entries[i].Start + offset));
        }

        keys.Sort(entries);

        // Each range of equal keys is then sorted by its next eight bytes.
        int first = 0;
        while (first < keys.Length)
        {
            int end = first + 1;
            while (end < keys.Length && keys[end] == keys[first])
            {
                end++;
            }

            // Equal names must end the recursion: a directory that changes while it is read may yield a name twice.
            bool isTie = end - first > 1;
            if (isTie && !EndsWithinKey(entries[first], offset))
            {
                Sort(entries[first..end], keys[first..end], offset + sizeof(ulong));
            }

            first = end;
        }
    }

    private bool EndsWithinKey(Entry entry, int offset) => From(entry.Start + offset)[..sizeof(ulong)].Contains((byte)0);

    private readonly record struct Entry(int Start, int Length, FileType Type);
}
