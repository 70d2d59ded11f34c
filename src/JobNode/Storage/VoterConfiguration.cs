using System.Buffers;
using System.Buffers.Binary;
using DotNext.Buffers;
using DotNext.Net;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Storage;

/// <summary>A committed raft configuration: the voters, by <see cref="VoterName"/>, as of a log index. Immutable.</summary>
/// <remarks>The encoding is DotNext's: the version, and then the content of a configuration entry.</remarks>
internal sealed class VoterConfiguration
{
    /// <summary>The version, and the number of voters.</summary>
    private const int HeaderBytes = sizeof(long) + sizeof(int);

    public VoterConfiguration(long version, IEnumerable<Uri> voters)
    {
        Uri[] uris = [.. voters.OrderBy(voter => voter.Authority, StringComparer.Ordinal)];
        Version = version;
        Uris = uris;
        Names = Array.ConvertAll(uris, voter => voter.Authority);

        var writer = new ArrayBufferWriter<byte>();
        Span<byte> header = writer.GetSpan(HeaderBytes);
        BinaryPrimitives.WriteInt64LittleEndian(header, version);
        BinaryPrimitives.WriteInt32LittleEndian(header[sizeof(long)..], uris.Length);
        writer.Advance(HeaderBytes);
        Array.ForEach(uris, voter => writer.WriteEndPoint(new UriEndPoint(voter)));
        Bytes = writer.WrittenMemory;
    }

    /// <summary>The configuration of a node that takes no part in raft. Every other one is newer.</summary>
    public static VoterConfiguration None { get; } = new(version: -1, []);

    /// <summary>The index of the log entry that set these voters; 0 for the bootstrap members.</summary>
    public long Version { get; }

    /// <summary>The voters' names, sorted.</summary>
    public IReadOnlyList<string> Names { get; }

    /// <summary>The same names as the URIs that raft uses.</summary>
    public IReadOnlyList<Uri> Uris { get; }

    /// <summary>The encoding that <see cref="Parse"/> reads.</summary>
    public ReadOnlyMemory<byte> Bytes { get; }

    /// <summary>The encoding that <see cref="FromEntry"/> reads.</summary>
    public ReadOnlyMemory<byte> EntryContent => Bytes[sizeof(long)..];

    /// <exception cref="InvalidDataException">The bytes are not a configuration.</exception>
    public static VoterConfiguration Parse(ReadOnlyMemory<byte> bytes)
    {
        if (!BinaryPrimitives.TryReadInt64LittleEndian(bytes.Span, out long version))
        {
            throw new InvalidDataException("the list of voters is cut off");
        }

        return FromEntry(version, bytes[sizeof(long)..]);
    }

    /// <inheritdoc cref="Parse"/>
    public static VoterConfiguration FromEntry(long index, ReadOnlyMemory<byte> content)
    {
        try
        {
            var reader = new SequenceReader(content);
            var voters = new List<Uri>();
            for (int left = reader.ReadLittleEndian<int>(); left > 0; left--)
            {
                voters.Add(((UriEndPoint)reader.ReadEndPoint()).Uri);
            }

            return new(index, voters);
        }
        catch (Exception error) when (
            error is IOException or FormatException or ArgumentException or InvalidCastException or NotSupportedException)
        {
            throw new InvalidDataException($"the list of voters is unreadable: {error.Message}", error);
        }
    }

    /// <summary>Whether a node with this configuration has missed another one, which its log has already passed. A node that
    /// merely lags has not.</summary>
    public bool HasMissed(VoterConfiguration other, long appliedIndex) =>
        Version < other.Version && other.Version <= appliedIndex;
}
