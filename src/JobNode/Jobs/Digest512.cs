using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>A digest of up to 512 bits, padded with zeros. It is also the entire state of a hash chain.</summary>
/// <remarks>The words are only storage for the raw bytes. Their numeric values depend on endianness and mean nothing.</remarks>
[StructLayout(LayoutKind.Sequential)]
internal record struct Digest512
{
    public const int SizeBytes = 64;

    private ulong _w0, _w1, _w2, _w3, _w4, _w5, _w6, _w7;

    /// <summary>The bytes that a function's digests use. It is here because the state machine's outcomes depend on it.</summary>
    public static int LengthOf(HashKind hash) => hash switch
    {
        HashKind.Sha512 => 64,
        HashKind.Sha256 => 32,
    };

    public static Digest512 From(ReadOnlySpan<byte> bytes)
    {
        Invariant.That(bytes.Length == SizeBytes, "a digest has 64 bytes");
        return MemoryMarshal.Read<Digest512>(bytes);
    }

    public ByteString ToBytes() => ByteString.CopyFrom(Bytes);

    /// <summary>Parses 128 hex digits.</summary>
    public static bool TryParse(ReadOnlySpan<char> hex, out Digest512 digest)
    {
        digest = default;
        return hex.Length == 2 * SizeBytes
            && Convert.FromHexString(hex, digest.Bytes, out _, out _) == System.Buffers.OperationStatus.Done;
    }

    /// <summary>A writable view of the digest.</summary>
    [UnscopedRef]
    public Span<byte> Bytes => MemoryMarshal.AsBytes(MemoryMarshal.CreateSpan(ref this, 1));

    /// <summary>Formats the digest as 128 lowercase hex digits.</summary>
    public override string ToString() => Convert.ToHexStringLower(Bytes);
}
