using Google.Protobuf;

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
    private const int MaxFields = 25;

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
            ulong value = (tag & 7) is 0 or 2 ? ReadVarint() : 0;
            int length = (tag & 7) switch
            {
                0 => 0,
                1 => 8,
                2 when value <= MaxFieldBytes => (int)value,
                5 => 4,
                _ => throw new InvariantException("a field has an invalid wire type or length"),
            };
            if (tag >> 3 < MaxFields)
            {
                _fields[tag >> 3] = (value, _position, length);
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
        for (int i = 0, current = 0x80; current >= 0x80; i++)
        {
            Invariant.That(i < MaxPrefixBytes, "a message is not too long");
            Fill(1);
            current = _buffer[_position++];
            length |= (current & 0x7f) << (7 * i);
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
