// Needed for backups of version 0.1.
using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Storage.Legacy;

/// <summary>
/// Reads a backup of jobnode 0.1: a head with the members of the cluster, blocks with the state, and a trailer. Each has a
/// CRC-32C that continues the one before, so nothing can be missing. Numbers are little-endian.
/// </summary>
internal sealed class LegacyBackup
{
    private const int BlockBytesMax = 1 << 20;
    private const int HeadBytesMax = 1 << 19;
    private const int ItemBytesMax = 1 << 10;
    private const uint Trailer = uint.MaxValue;
    private const byte HasKey = 0x80;

    private readonly Stream _source;

    /// <summary>What has been read of the state, and not used yet.</summary>
    private readonly byte[] _state = new byte[ItemBytesMax + BlockBytesMax];
    private int _at;
    private int _end;
    private uint _checksum = uint.MaxValue;

    private LegacyBackup(Stream source)
    {
        _source = source;
        Span<byte> start = stackalloc byte[16];
        source.ReadExactly(start);
        int length = BinaryPrimitives.ReadInt32LittleEndian(start[12..]);
        Invariant.That(start.StartsWith(Magic), "a backup has its mark");
        Invariant.That(length is > 20 and <= HeadBytesMax, "the head is not too long");
        byte[] head = [.. start, .. new byte[length - start.Length]];
        source.ReadExactly(head, start.Length, length - start.Length);
        _checksum = Continue(uint.MaxValue, head.AsSpan(..^4));
        Invariant.That(_checksum == BinaryPrimitives.ReadUInt32LittleEndian(head.AsSpan(^4..)), "the head is intact");
        Members = ReadMembers(head);
    }

    /// <summary>The first bytes of a backup or snapshot.</summary>
    public static ReadOnlySpan<byte> Magic => "JOBNSNAP"u8;

    /// <summary>The ids and addresses of the nodes.</summary>
    private List<(string Id, string Address)> Members { get; }

    /// <exception cref="InvalidDataException">It is damaged.</exception>
    public static JobTables Read(Stream source) => Read(source, backup => backup.ReadState());

    /// <summary>Returns the ids and addresses of the nodes.</summary>
    /// <exception cref="InvalidDataException">It is damaged.</exception>
    public static List<(string Id, string Address)> ReadMembers(Stream source) => Read(source, backup => backup.Members);

    /// <summary>Continues a CRC-32C, which may be unfinished.</summary>
    public static uint Continue(uint checksum, ReadOnlySpan<byte> data)
    {
        ReadOnlySpan<ulong> words = MemoryMarshal.Cast<byte, ulong>(data);
        foreach (ulong word in words)
        {
            checksum = BitOperations.Crc32C(checksum, word);
        }

        foreach (byte last in data[(words.Length * sizeof(ulong))..])
        {
            checksum = BitOperations.Crc32C(checksum, last);
        }

        return ~checksum;
    }

    private static T Read<T>(Stream source, Func<LegacyBackup, T> read)
    {
        try
        {
            return read(new LegacyBackup(source));
        }
        catch (Exception error) when (error is InvariantException or EndOfStreamException)
        {
            throw new InvalidDataException("it is of jobnode 0.1, and damaged or incomplete", error);
        }
    }

    private static List<(string Id, string Address)> ReadMembers(byte[] head)
    {
        const int CountAt = 48;
        const int ZoneAdded = 2;
        bool hasZones = head[Magic.Length] >= ZoneAdded;
        using var fields = new BinaryReader(new MemoryStream(head[CountAt..]));
        var members = new List<(string Id, string Address)>();
        for (int left = fields.ReadInt32(); left > 0; left--)
        {
            members.Add(($"{fields.ReadUInt64():x16}", fields.ReadString()));
            if (hasZones)
            {
                _ = (fields.ReadByte(), fields.ReadString(), fields.ReadInt32());
            }
        }

        return members;
    }

    private JobTables ReadState()
    {
        var tables = new JobTables { HasLegacyKeys = true };
        if (!ReadBlock())
        {
            // A new cluster.
            return tables;
        }

        // The version and the log index.
        _ = Next(1 + 8);
        tables.LastTimeMs = (long)NextNumber();
        tables.DifferentResults = NextNumber();

        // The queues had the same order, but there were no clients. They are those of the first client now.
        int[] queues = [.. Enumerable.Range(0, Limits.MaxPriority + 1), .. Enumerable.Range(PendingQueue.QueueCount, 4)];
        foreach (int queue in queues)
        {
            (ulong first, ulong next) = (NextNumber(), NextNumber());
            if (next > 0)
            {
                (tables.QueueAt(queue) ?? tables.Pending.GetOrCreate(queue)).BeginRestore(first, next);
            }
        }

        (uint jobs, uint pulls) = (NextCount(), NextCount());
        for (; jobs > 0; jobs--)
        {
            ReadJob(tables);
        }

        tables.Jobs.BuildIndex();
        tables.Keys.BuildIndex();
        for (; pulls > 0; pulls--)
        {
            var pull = new PullRecord
            {
                Key = NextId(),
                TimeMs = (long)NextNumber(),
                Sequence = NextNumber(),
                FirstJob = NextNumber(),
                JobCount = NextCount(),
            };
            Invariant.That(tables.Pulls.Restore(pull), "a pull has its place");
        }

        tables.Pulls.Records.BuildIndex();

        // Nodes in quarantine follow, but they have other ids now.
        do
        {
            _at = _end;
        }
        while (ReadBlock());
        return tables;
    }

    private void ReadJob(JobTables tables)
    {
        byte state = Next(1)[0];
        var job = new JobRecord
        {
            State = (JobState)(state & ~HasKey),
            Priority = Next(1)[0],
            Id = NextId(),
            Digest = Digest512.From(Next(64)),
            Done = NextNumber(),
            Iterations = NextNumber(),
            EnqueuedMs = (long)NextNumber(),
            FinishedMs = (long)NextNumber(),
            Sequence = NextNumber(),
        };
        (UInt128 key, UInt128 fingerprint) = (state & HasKey) == 0 ? default : (NextId(), NextId());
        Invariant.That(tables.Restore(job, key, fingerprint), "a job has its place");
    }

    private uint NextCount() => BinaryPrimitives.ReadUInt32LittleEndian(Next(4));

    private ulong NextNumber() => BinaryPrimitives.ReadUInt64LittleEndian(Next(8));

    private UInt128 NextId() => BinaryPrimitives.ReadUInt128LittleEndian(Next(16));

    private ReadOnlySpan<byte> Next(int bytes)
    {
        while (_end - _at < bytes)
        {
            Invariant.That(ReadBlock(), "no block is missing");
        }

        _at += bytes;
        return _state.AsSpan(_at - bytes, bytes);
    }

    /// <summary>Appends a block to what has not been used yet. Returns false after the last one.</summary>
    private bool ReadBlock()
    {
        Span<byte> start = stackalloc byte[8];
        _source.ReadExactly(start);
        uint length = BinaryPrimitives.ReadUInt32LittleEndian(start);
        bool isLast = length == Trailer;
        Invariant.That(isLast || length <= BlockBytesMax, "a block is not too long");
        _state.AsSpan(_at.._end).CopyTo(_state);
        (_at, _end) = (0, _end - _at);
        Span<byte> block = _state.AsSpan(_end, isLast ? sizeof(long) : (int)length);
        _source.ReadExactly(block);
        _checksum = Continue(_checksum, block);
        Invariant.That(_checksum == BinaryPrimitives.ReadUInt32LittleEndian(start[4..]), "a block is intact");
        _end += isLast ? 0 : block.Length;
        return !isLast;
    }
}
