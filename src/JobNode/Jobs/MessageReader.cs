using Google.Protobuf;

namespace JobNode.Jobs;

/// <summary>
/// Reads messages that are each preceded by their length. (CodedInputStream is limited to two gigabytes.) The fields of a
/// message can be read without creating an object, because a snapshot has millions of them.
/// </summary>
/// <remarks>Throws <see cref="InvariantException"/> if the data is damaged, and <see cref="EndOfStreamException"/> if it ends
/// early.</remarks>
internal sealed class MessageReader(Stream source)
{
    private const int MaxFieldBytes = 1 << 20;
    private const int MaxFields = 24;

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

    /// <summary>Reads the fields of the next message. Those that are missing have the default value.</summary>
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
                _ => throw new InvariantException("a field is invalid"),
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

    /// <summary>The bytes of a field, valid until the next message.</summary>
    public ReadOnlySpan<byte> Bytes(int field) => _buffer.AsSpan(_fields[field].Offset, _fields[field].Length);

    /// <summary>Reads the length of the next message, and all of it into the buffer.</summary>
    private int ReadLength()
    {
        const int MaxPrefixBytes = 3;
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

        throw new InvariantException("a number has no end");
    }

    /// <summary>Ensures that this many bytes are in the buffer.</summary>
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
