using System.Buffers.Binary;
using System.Text;

namespace JobNode.Hashing;

/// <summary>The 128-bit keys under which idempotency keys and names are stored.</summary>
internal static class TextKey
{
    public static UInt128 Of(string text) => Of(Encoding.UTF8.GetBytes(text));

    public static UInt128 Of(ReadOnlySpan<byte> utf8) =>
        BinaryPrimitives.ReadUInt128BigEndian(HashFunction.Sha512.Hash(utf8).Bytes);
}
