using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Jobs.Snapshots;

/// <summary>
/// Reads length-prefixed protobuf messages from a stream, without CodedInputStream's 2 GB limit. Fields can be read without
/// allocating a message, which matters because a snapshot contains millions.
/// </summary>
/// <remarks>
/// Throws <see cref="InvariantException"/> on corrupt data and <see cref="EndOfStreamException"/> on truncated data.
/// </remarks>
internal sealed class MessageReader(Stream source)
{
    private const int MaxFieldBytes = 1 << 20;
    private const int MaxFields = Job.IsSecretFieldNumber + 1;

    // These are the wire types of protobuf.
    private const ulong VarintType = 0;
    private const ulong Fixed64Type = 1;
    private const ulong LengthPrefixedType = 2;
    private const ulong Fixed32Type = 5;

    private readonly (ulong Varint, int Offset, int Length)[] _fields = new (ulong, int, int)[MaxFields];
    private byte[] _buffer = new byte[1 << 16];
    private int _position;
    private int _end;

    public T ReadMessage<T>(MessageParser<T> parser)
        where T : IMessage<T>
    {
        int length = ReadLength();
        _position += length;
        return parser.ParseFrom(_buffer, _position - length, length);
    }

    /// <summary>Decodes the next message in place. Missing fields read as their default values.</summary>
    public void ReadFields()
    {
        Array.Clear(_fields);
        int end = ReadLength();
        end += _position;
        while (_position < end)
        {
            ulong tag = ReadVarint();
            ulong field = tag >> 3;
            ulong wireType = tag & 7;
            ulong value = 0;
            if (wireType is VarintType or LengthPrefixedType)
            {
                value = ReadVarint();
            }

            int length = wireType switch
            {
                VarintType => 0,
                Fixed64Type => 8,
                LengthPrefixedType when value <= MaxFieldBytes => (int)value,
                Fixed32Type => 4,
                _ => throw new InvariantException("a field has an invalid wire type or length"),
            };
            if (field < MaxFields)
            {
                _fields[field] = (value, _position, length);
            }

            _position += length;
        }

        Invariant.That(_position == end, "a message ends with its last field");
    }

    public ulong Varint(int field) => _fields[field].Varint;

    /// <summary>Returns the bytes of a field. The span is valid until the next message is read.</summary>
    public ReadOnlySpan<byte> Bytes(int field) => _buffer.AsSpan(_fields[field].Offset, _fields[field].Length);

    /// <summary>Reads the next length prefix and buffers the entire message.</summary>
    private int ReadLength()
    {
        const int MaxPrefixBytes = 4;
        int length = 0;
        bool hasMore = true;
        for (int i = 0; hasMore; i++)
        {
            Invariant.That(i < MaxPrefixBytes, "a message is not too long");
            Fill(1);
            int current = _buffer[_position];
            _position++;
            length |= (current & 0x7f) << (7 * i);
            hasMore = current >= 0x80;
        }

        Fill(length);
        return length;
    }

    private ulong ReadVarint()
    {
        ReadOnlySpan<byte> rest = _buffer.AsSpan(_position, _end - _position);
        ulong value = 0;
        for (int i = 0; i < rest.Length && i < 10; i++)
        {
            value |= (ulong)(rest[i] & 0x7f) << (7 * i);
            if (rest[i] < 0x80)
            {
                _position += i + 1;
                return value;
            }
        }

        throw new InvariantException("a varint is unterminated");
    }

    /// <summary>Ensures that at least this many unread bytes are buffered.</summary>
    private void Fill(int bytes)
    {
        int buffered = _end - _position;
        if (buffered < bytes)
        {
            byte[] buffer = bytes <= _buffer.Length ? _buffer : new byte[bytes];
            _buffer.AsSpan(_position, buffered).CopyTo(buffer);
            _buffer = buffer;
            _position = 0;
            _end = buffered + source.ReadAtLeast(buffer.AsSpan(buffered), bytes - buffered);
        }
    }
}
