using System.Buffers.Binary;
using System.Globalization;
using Google.Protobuf;

namespace JobNode.Jobs;

/// <summary>A UUIDv7 (RFC 9562), created by the node that received the job.</summary>
/// <param name="Value">The UUID as a big-endian number, so that ids sort by time.</param>
internal readonly record struct JobId(UInt128 Value) : IComparable<JobId>
{
    /// <summary>An id is unique, but no secret: the system's random numbers would cost more than reading the call. Parts of a
    /// millisecond (RFC 9562, 6.2, method 3) keep the jobs of a call in their order.</summary>
    public static JobId Create(DateTimeOffset now)
    {
        ulong subMs = (ulong)(now.Ticks % TimeSpan.TicksPerMillisecond) * (1 << 12) / TimeSpan.TicksPerMillisecond;
        ulong high = ((ulong)now.ToUnixTimeMilliseconds() << 16) | 0x7000 | subMs;
        ulong low = (1UL << 63) | (ulong)Random.Shared.NextInt64(1L << 62);
        return new JobId(new UInt128(high, low));
    }

    public static JobId From(ByteString bytes) => new(bytes.ToUInt128());

    /// <summary>Reads 32 hex digits, with or without the hyphens, and with or without quotes or braces around them.</summary>
    public static bool TryParse(ReadOnlySpan<char> text, out JobId id)
    {
        ReadOnlySpan<char> digits = text.Trim(" \t\r\n\"'{}()");
        bool isGuid = Guid.TryParseExact(digits, "D", out Guid guid) || Guid.TryParseExact(digits, "N", out guid);
        Span<byte> bytes = stackalloc byte[16];
        guid.TryWriteBytes(bytes, bigEndian: true, out _);
        id = new JobId(BinaryPrimitives.ReadUInt128BigEndian(bytes));
        return isGuid;
    }

    /// <summary>Reads the last digits of an id, with or without hyphens. Fewer than six would match parts of names by
    /// chance.</summary>
    /// <returns>The digits, and a mask for their place in an id; a mask of zero if the text is something else.</returns>
    public static (UInt128 Suffix, UInt128 Mask) ParseSuffix(string text)
    {
        const int MinDigits = 6, MaxDigits = 32, BitsPerDigit = 4;
        string digits = text.Trim().Replace("-", "", StringComparison.Ordinal);
        return digits.Length is >= MinDigits and <= MaxDigits
            && UInt128.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out UInt128 suffix)
                ? (suffix, UInt128.MaxValue >> (BitsPerDigit * (MaxDigits - digits.Length)))
                : default;
    }

    public int CompareTo(JobId other) => Value.CompareTo(other.Value);

    public ByteString ToBytes() => Value.ToBytes();

    /// <summary>Returns the canonical text form, 8-4-4-4-12 lowercase hex digits.</summary>
    public override string ToString()
    {
        Span<byte> bytes = stackalloc byte[16];
        BinaryPrimitives.WriteUInt128BigEndian(bytes, Value);
        return new Guid(bytes, bigEndian: true).ToString("D");
    }
}

/// <summary>Converts 128-bit numbers to and from their form in messages: 16 bytes, or none for zero.</summary>
internal static class UInt128Extensions
{
    public static UInt128 ToUInt128(this ByteString bytes) => ToUInt128(bytes.Span);

    public static UInt128 ToUInt128(this ReadOnlySpan<byte> bytes)
    {
        if (bytes.IsEmpty)
        {
            return UInt128.Zero;
        }

        Invariant.That(bytes.Length == 16, "an id or a key has 16 bytes");
        return BinaryPrimitives.ReadUInt128BigEndian(bytes);
    }

    public static ByteString ToBytes(this UInt128 value)
    {
        if (value == UInt128.Zero)
        {
            return ByteString.Empty;
        }

        byte[] bytes = new byte[16];
        BinaryPrimitives.WriteUInt128BigEndian(bytes, value);
        return UnsafeByteOperations.UnsafeWrap(bytes);
    }
}
