using System.Text;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

public sealed class BodyHasherTests
{
    /// <summary>NIST vectors: the FIPS 180-4 examples, and a short message from the CAVP SHA-512 set.</summary>
    [Theory]
    [InlineData(
        "",
        "cf83e1357eefb8bdf1542850d66d8007d620e4050b5715dc83f4a921d36ce9ce"
        + "47d0d13c5d85f2b0ff8318d2877eec2f63b931bd47417a81a538327af927da3e")]
    [InlineData(
        "!",
        "3831a6a6155e509dee59a7f451eb35324d8f8f2df6e3708894740f98fdee2388"
        + "9f4de5adb0c5010dfb555cda77c8ab5dc902094c52de3278f35a75ebc25f093a")]
    [InlineData(
        "abc",
        "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a"
        + "2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f")]
    [InlineData(
        "abcdefghbcdefghicdefghijdefghijkefghijklfghijklmghijklmn"
        + "hijklmnoijklmnopjklmnopqklmnopqrlmnopqrsmnopqrstnopqrstu",
        "8e959b75dae313da8cf4f72814fc143f8f7779c6eb9f7fa17299aeadb6889018"
        + "501d289e4900f7e4331b99dec4b5433ac7d329eeb6dd26545e96e55b874be909")]
    public void Published_messages_have_their_published_digests(string message, string digest) =>
        Assert.Equal(digest, Convert.ToHexStringLower(Hash(HashFunction.Sha512, Encoding.ASCII.GetBytes(message), 1000)));

    [Theory]
    [EachFunction]
    public void Every_length_and_chunking_matches_the_platform_digest(string name)
    {
        Random random = new(1);
        int[] lengths = [.. Enumerable.Range(0, 300), 100_000];
        foreach (int length in lengths)
        {
            byte[] body = new byte[length];
            random.NextBytes(body);
            byte[] expected = TestChain.Iterate(name, body, 1);
            Array.Resize(ref expected, 64);
            foreach (int chunk in new[] { 1, 63, 127, 128, 129, 1 + random.Next(1000), 65_536 })
            {
                byte[] actual = Hash(HashFunction.Find(name)!, body, chunk);
                Assert.True(expected.AsSpan().SequenceEqual(actual), $"{length} bytes by {chunk}");
            }
        }
    }

    [Fact]
    public void A_finished_hasher_accepts_no_more_data()
    {
        BodyHasher hasher = new(HashFunction.Sha512);
        hasher.Finish(new byte[64]);
        Assert.Throws<InvalidOperationException>(() => hasher.Append("late"u8));
        Assert.Throws<InvalidOperationException>(() => hasher.Finish(new byte[64]));
    }

    private static byte[] Hash(HashFunction function, byte[] body, int chunk)
    {
        BodyHasher hasher = new(function);
        for (int at = 0; at < body.Length; at += chunk)
        {
            hasher.Append(body.AsSpan(at, Math.Min(chunk, body.Length - at)));
        }

        byte[] digest = new byte[64];
        hasher.Finish(digest);
        return digest;
    }
}
