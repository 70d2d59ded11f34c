using System.Buffers.Binary;
using System.Globalization;
using System.IO.Hashing;

namespace JobNode.Tests.Mistakes;

/// <summary>
/// Changes to the directory of a stopped node. Each returns what it has done. <see cref="JobNode.Storage.JournalBlock"/>
/// describes the journal's format.
/// </summary>
internal static class DiskEdits
{
    private const int BlockHeaderBytes = 32;
    private const int RecordHeaderBytes = 21;

    private static readonly string[] SmallFiles = ["node-id", "voters", "known-voters", "founders", "log", "cluster-id"];

    public static string Damage(string data, Random random)
    {
        int kind = random.Next(6);
        int choice = random.Next();
        string? snapshot = Directory.GetFiles(Path.Combine(data, "snapshots"), "snapshot-*").Max(StringComparer.Ordinal);
        return kind switch
        {
            0 => Delete(data, "journal"),
            1 => Delete(data, SmallFiles[choice % SmallFiles.Length]),
            2 when snapshot is not null => Delete(data, "snapshots"),
            3 or 4 when snapshot is not null => Flip(snapshot, choice % (int)new FileInfo(snapshot).Length),
            _ => FlipInJournal(data, choice),
        };
    }

    /// <summary>Makes the data look as if a future version had written it.</summary>
    public static string MakeNewer(string data, Random random)
    {
        const string Marker = "this-data-needs-jobnode-9.0-or-newer.journal";
        switch (random.Next(3))
        {
            case 0:
                File.WriteAllBytes(Path.Combine(data, "journal", Marker), []);
                return "a marker";
            case 1:
                AppendBlock(data, format: 99, recordKind: 1);
                return "a block of a newer format";
            default:
                AppendBlock(data, format: 2, recordKind: 100);
                return "a record of an unknown kind";
        }
    }

    private static string Delete(string data, string name)
    {
        DiskImage.Delete(Path.Combine(data, name));
        return $"deletes {name}";
    }

    private static string Flip(string path, int position)
    {
        byte[] bytes = File.ReadAllBytes(path);
        bytes[position] ^= 0xff;
        File.WriteAllBytes(path, bytes);
        return $"flips byte {position} of {Path.GetFileName(path)}";
    }

    /// <summary>Spares a segment's last block, in which damage looks like a write that a power failure has torn.</summary>
    private static string FlipInJournal(string data, int choice)
    {
        (string Path, int Bytes)[] segments = [.. FindSegments(data)
            .Select(path => (Path: path, Bytes: FindBlocks(File.ReadAllBytes(path)).LastOrDefault().Start))
            .Where(segment => segment.Bytes > 0)];
        (string path, int bytes) = segments[choice % segments.Length];
        return Flip(path, choice / segments.Length % bytes);
    }

    private static void AppendBlock(string data, int format, byte recordKind)
    {
        string path = FindSegments(data).Last();
        long segment = long.Parse(Path.GetFileNameWithoutExtension(path), CultureInfo.InvariantCulture);
        int position = FindBlocks(File.ReadAllBytes(path)).LastOrDefault().End;
        Span<byte> block = new byte[BlockHeaderBytes + RecordHeaderBytes];
        BinaryPrimitives.WriteInt32LittleEndian(block[8..], RecordHeaderBytes);
        BinaryPrimitives.WriteInt32LittleEndian(block[12..], format);
        BinaryPrimitives.WriteInt64LittleEndian(block[16..], segment);
        BinaryPrimitives.WriteInt64LittleEndian(block[24..], position);
        block[BlockHeaderBytes + 4] = recordKind;
        BinaryPrimitives.WriteUInt64LittleEndian(block, XxHash3.HashToUInt64(block[8..]));
        using FileStream file = File.OpenWrite(path);
        file.Position = position;
        file.Write(block);
    }

    /// <summary>Leaves out the marker that names the version.</summary>
    private static IEnumerable<string> FindSegments(string data) => Directory.GetFiles(Path.Combine(data, "journal"), "*.journal")
        .Where(path => Path.GetFileNameWithoutExtension(path).All(char.IsAsciiDigit))
        .Order(StringComparer.Ordinal);

    private static IEnumerable<(int Start, int End)> FindBlocks(byte[] segment)
    {
        for (int start = 0; start + BlockHeaderBytes <= segment.Length;)
        {
            long end = start + BlockHeaderBytes + BinaryPrimitives.ReadUInt32LittleEndian(segment.AsSpan(start + 8));
            ulong checksum = BinaryPrimitives.ReadUInt64LittleEndian(segment.AsSpan(start));
            if (end > segment.Length || checksum != XxHash3.HashToUInt64(segment.AsSpan((start + 8)..(int)end)))
            {
                yield break;
            }

            yield return (start, (int)end);
            start = (int)end;
        }
    }
}
