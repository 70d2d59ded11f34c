using System.Buffers.Binary;

namespace JobNode.Hosting.Http2;

/// <summary>The frame types of RFC 9113 that matter for flow control.</summary>
internal enum FrameType : byte
{
    Data = 0,
    Headers = 1,
    Settings = 4,
    WindowUpdate = 8,
    Continuation = 9,
}

/// <param name="Length">The length of the payload.</param>
/// <param name="Type">It may be none of the named types.</param>
/// <param name="Flags">Their meaning depends on the type.</param>
/// <param name="Stream">0 for the connection itself.</param>
internal readonly record struct FrameHeader(int Length, FrameType Type, byte Flags, int Stream)
{
    public const int Bytes = 9;

    private const byte EndHeaders = 0x4;
    private const byte Padded = 0x8;

    /// <summary>Whether the payload begins with the length of its padding.</summary>
    public bool IsPaddedData => Type == FrameType.Data && (Flags & Padded) != 0 && Length > 0;

    /// <summary>Whether the next frame must be a continuation of this one.</summary>
    public bool IsContinued => Type is FrameType.Headers or FrameType.Continuation && (Flags & EndHeaders) == 0;

    public static FrameHeader Read(ReadOnlySpan<byte> bytes) => new(
        (int)(BinaryPrimitives.ReadUInt32BigEndian(bytes) >> 8),
        (FrameType)bytes[3],
        bytes[4],
        BinaryPrimitives.ReadInt32BigEndian(bytes[5..]) & int.MaxValue);

    public void Write(Span<byte> bytes)
    {
        BinaryPrimitives.WriteInt32BigEndian(bytes, (Length << 8) | (byte)Type);
        bytes[4] = Flags;
        BinaryPrimitives.WriteInt32BigEndian(bytes[5..], Stream);
    }
}
