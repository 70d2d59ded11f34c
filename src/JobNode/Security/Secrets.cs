using System.Text;
using Google.Protobuf;
using JobNode.Hashing;
using JobNode.Platform;
using JobNode.Protocol;

namespace JobNode.Security;

/// <summary>The secrets of stored tokens and of invitations. None of this needs OpenSSL, which a node may lack.</summary>
internal static class Secrets
{
    /// <summary>A secret is random, and too long to guess, so its hash needs no salt.</summary>
    public const int Bytes = 16;

    private const int IdBytes = 5;

    public static string Create() => Convert.ToHexStringLower(Crypto.GetRandomBytes(Bytes));

    /// <summary>Only the holder of the seed can compute the result. Truncation rules out length extension.</summary>
    public static string Derive(string seed, string context) =>
        Convert.ToHexStringLower(Hash($"{seed}\0{context}").Span[..Bytes]);

    public static ByteString Hash(string secret) => Hash(Encoding.UTF8.GetBytes(secret));

    public static ByteString Hash(ReadOnlySpan<byte> bytes) => ByteString.CopyFrom(FixedHash.Of(bytes));

    /// <summary>What lists and events call a token or an invitation. It reveals nothing of the secret.</summary>
    public static string IdOf(Grant grant) => Convert.ToHexStringLower(grant.Hash.Span[..IdBytes]);

    public static string IdOf(string secret) => IdOf(new Grant { Hash = Hash(secret) });
}
