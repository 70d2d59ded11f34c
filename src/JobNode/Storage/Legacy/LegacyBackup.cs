// Needed for backups of version 0.1.
using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Storage.Legacy;

/// <summary>
/// Reads a jobnode 0.1 backup: a header with the cluster's members, blocks with the state, and a trailer. Their CRC-32Cs are
/// chained, so a missing part is detected. Integers are little-endian.
/// </summary>
internal sealed class LegacyBackup
{
    /// <summary>The trailer has this in place of a block's length.</summary>
    public const uint Trailer = uint.MaxValue;

    private const int MaxBlockBytes = 1 << 20;
    private const int MaxHeaderBytes = 1 << 19;
    private const int MaxItemBytes = 1 << 10;
    private const byte HasKey = 0x80;

    private readonly Stream _source;

    /// <summary>State that has been read but not yet parsed.</summary>
    private readonly byte[] _buffer = new byte[MaxItemBytes + MaxBlockBytes];
    private int _position;
    private int _end;
    private uint _checksum = uint.MaxValue;

    private LegacyBackup(Stream source)
    {
        _source = source;
        Span<byte> start = stackalloc byte[16];
        source.ReadExactly(start);
        int length = BinaryPrimitives.ReadInt32LittleEndian(start[12..]);
        Invariant.That(start.StartsWith(Magic), "a backup starts with the magic bytes");
        Invariant.That(length is > 20 and <= MaxHeaderBytes, "the header size is in range");
        byte[] header = [.. start, .. new byte[length - start.Length]];
        source.ReadExactly(header, start.Length, length - start.Length);
        _checksum = UpdateCrc(uint.MaxValue, header.AsSpan(..^4));
        Invariant.That(_checksum == BinaryPrimitives.ReadUInt32LittleEndian(header.AsSpan(^4..)), "the header checksum matches");
        Members = ReadMembers(header);
    }

    /// <summary>The first bytes of a backup or snapshot.</summary>
    public static ReadOnlySpan<byte> Magic => "JOBNSNAP"u8;

    private List<(string Id, string Address)> Members { get; }

    /// <exception cref="InvalidDataException">The backup is corrupt.</exception>
    public static JobTables Read(Stream source) => Read(source, backup => backup.ReadState());

    /// <summary>Returns the IDs and addresses of the cluster's members.</summary>
    /// <exception cref="InvalidDataException">The backup is corrupt.</exception>
    public static List<(string Id, string Address)> ReadMembers(Stream source) => Read(source, backup => backup.Members);

    /// <summary>Computes a CRC-32C from the given seed. Only the result is inverted, not the seed.</summary>
    public static uint UpdateCrc(uint checksum, ReadOnlySpan<byte> data)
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
            throw new InvalidDataException("it was written by jobnode 0.1 and is corrupt or incomplete", error);
        }
    }

    private static List<(string Id, string Address)> ReadMembers(byte[] header)
    {
        const int CountOffset = 48;
        const int FirstVersionWithZones = 2;
        bool hasZones = header[Magic.Length] >= FirstVersionWithZones;
        using var fields = new BinaryReader(new MemoryStream(header[CountOffset..]));
        var members = new List<(string Id, string Address)>();
        for (int left = fields.ReadInt32(); left > 0; left--)
        {
            members.Add(($"{fields.ReadUInt64():x16}", fields.ReadString()));
            if (hasZones)
            {
                // Skip the three fields that versions with zones append to a member.
                _ = fields.ReadByte();
                _ = fields.ReadString();
                _ = fields.ReadInt32();
            }
        }

        return members;
    }

    private JobTables ReadState()
    {
        var tables = new JobTables();
        if (!ReadBlock())
        {
            // A new cluster has no state yet.
            return tables;
        }

        // Skip the version and the log index.
        _ = Next(1 + 8);
        tables.LastTimeMs = (long)NextUInt64();
        tables.DifferentResults = NextUInt64();

        // Version 0.1 had the same queue order but no clients, so its queues become those of the first client.
        int[] queues = [.. Enumerable.Range(0, Limits.MaxPriority + 1), .. Enumerable.Range(PendingQueue.QueueCount, 4)];
        foreach (int queue in queues)
        {
            ulong first = NextUInt64();
            ulong next = NextUInt64();
            if (next > 0)
            {
                (tables.QueueAt(queue) ?? tables.Queues.Pending.GetOrCreate(queue)).BeginRestore(first, next);
            }
        }

        uint jobs = NextUInt32();
        uint pulls = NextUInt32();
        for (; jobs > 0; jobs--)
        {
            ReadJob(tables);
        }

        tables.Jobs.IndexRestored();
        for (; pulls > 0; pulls--)
        {
            var pull = new PullRecord
            {
                Key = NextId(),
                TimeMs = (long)NextUInt64(),
                Sequence = NextUInt64(),
                FirstJob = NextUInt64(),
                JobCount = NextUInt32(),
            };
            Invariant.That(tables.Deliveries.Pulls.Restore(pull), "a pull fits the restored state");
        }

        tables.Deliveries.Pulls.Records.BuildIndex();

        // Skip the quarantined nodes that follow: their IDs are no longer valid.
        do
        {
            _position = _end;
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
            Done = NextUInt64(),
            Iterations = NextUInt64(),
            EnqueuedMs = (long)NextUInt64(),
            FinishedMs = (long)NextUInt64(),
            Sequence = NextUInt64(),
        };
        UInt128 key = 0;
        UInt128 fingerprint = 0;
        if ((state & HasKey) != 0)
        {
            key = NextId();
            fingerprint = NextId();
        }

        Invariant.That(tables.Jobs.Restore(job, key, fingerprint), "a job fits the restored state");
    }

    private uint NextUInt32() => BinaryPrimitives.ReadUInt32LittleEndian(Next(4));

    private ulong NextUInt64() => BinaryPrimitives.ReadUInt64LittleEndian(Next(8));

    private UInt128 NextId() => BinaryPrimitives.ReadUInt128LittleEndian(Next(16));

    private ReadOnlySpan<byte> Next(int bytes)
    {
        while (_end - _position < bytes)
        {
            Invariant.That(ReadBlock(), "no block is missing");
        }

        _position += bytes;
        return _buffer.AsSpan(_position - bytes, bytes);
    }

    /// <summary>Appends the next block to the unparsed data. Returns false at the trailer.</summary>
    private bool ReadBlock()
    {
        Span<byte> start = stackalloc byte[8];
        _source.ReadExactly(start);
        uint length = BinaryPrimitives.ReadUInt32LittleEndian(start);
        bool isLast = length == Trailer;
        Invariant.That(isLast || length <= MaxBlockBytes, "the block size is in range");
        _buffer.AsSpan(_position.._end).CopyTo(_buffer);
        _end -= _position;
        _position = 0;
        Span<byte> block = _buffer.AsSpan(_end, isLast ? sizeof(long) : (int)length);
        _source.ReadExactly(block);
        _checksum = UpdateCrc(_checksum, block);
        Invariant.That(_checksum == BinaryPrimitives.ReadUInt32LittleEndian(start[4..]), "the block checksum matches");
        if (isLast)
        {
            return false;
        }

        _end += block.Length;
        return true;
    }
}
