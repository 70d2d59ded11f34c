using System.Buffers.Binary;
using System.Text;
using JobNode.Jobs;

namespace JobNode.Hashing;

/// <summary>The 128-bit keys under which idempotency keys and names are stored.</summary>
internal static class TextKey
{
    public static UInt128 Of(string text) => From(HashFunction.Sha512.Hash(Encoding.UTF8.GetBytes(text)));

    /// <summary>Takes the key from the SHA-512 of its text.</summary>
    public static UInt128 From(Digest512 hash) => BinaryPrimitives.ReadUInt128BigEndian(hash.Bytes);
}
