// Needed for data of versions up to 0.11 until it is migrated.
using System.Buffers.Binary;
using System.Text;
using JobNode.Hashing;
using JobNode.Jobs.Legacy;

namespace JobNode.Settings.Legacy;

/// <summary>Hashes a token into one of the <see cref="ClientBuckets"/>.</summary>
internal static class LegacyBuckets
{
    public static int Of(TokenFile.Token token)
    {
        byte[] text = Encoding.UTF8.GetBytes(token.Label.Length > 0 ? token.Label : token.Secret);
        return BinaryPrimitives.ReadUInt16BigEndian(HashFunction.Sha512.Hash(text).Bytes) % ClientBuckets.Count;
    }
}
