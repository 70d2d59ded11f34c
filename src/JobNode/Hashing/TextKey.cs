using System.Buffers.Binary;
using System.Text;

namespace JobNode.Hashing;

/// <summary>The 128-bit keys under which idempotency keys and names are stored.</summary>
internal static class TextKey
{
    public static UInt128 Of(string text) =>
        BinaryPrimitives.ReadUInt128BigEndian(HashFunction.Sha512.Hash(Encoding.UTF8.GetBytes(text)).Bytes);
}
