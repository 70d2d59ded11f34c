using System.Buffers.Binary;
using System.Text;
using JobNode.Hashing.Messages;

namespace JobNode.Hashing;

/// <summary>The 128-bit keys under which idempotency keys and names are stored.</summary>
internal static class TextKey
{
    public static UInt128 Of(string text) =>
        BinaryPrimitives.ReadUInt128BigEndian(BodyHasher.Hash(Encoding.UTF8.GetBytes(text)).Bytes);
}
