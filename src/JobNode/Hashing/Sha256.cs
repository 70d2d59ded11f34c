using System.Numerics;
using System.Runtime.InteropServices;
using JobNode.Hashing.Kernels;
using JobNode.Protocol;

namespace JobNode.Hashing;

/// <summary>SHA-256 (FIPS 180-4), with the straightforward reference against which its kernels are checked.</summary>
/// <remarks>Outside the kernels, a word of any function is held in a <see cref="ulong"/>.</remarks>
internal static class Sha256
{
    private const int Rounds = 64;

    /// <summary>Section 5.3.3: the fractional parts of the square roots of the first eight primes.</summary>
    public static ReadOnlySpan<ulong> InitialState =>
    [
        0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
    ];

    /// <summary>Section 4.2.2: the fractional parts of the cube roots of the first 64 primes.</summary>
    public static ReadOnlySpan<uint> RoundConstants =>
    [
        0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
        0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
        0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
        0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
        0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
        0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
        0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
        0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
    ];

    public static HashFunction Define() => new(HashKind.Sha256, () => Sha256Paths.Streams)
    {
        Name = "sha256",
        Title = "SHA-256",
        Protocol = 7,
        WordBytes = sizeof(uint),
        IterationsPerUnit = 4,
        InitialState = InitialState.ToArray(),
        RoundConstants = MemoryMarshal.AsBytes(RoundConstants).ToArray(),
        Compress = Compress,
        FindPaths = Sha256Paths.Find,
        KnownAnswers =
        [
            "966af9ec32ce05b4407632a19801e6dcd4d575dbdeb28f7415bf6b7ee938e97e",
            "b58f96b714403ca0c629f6f1ef8b5ccfebf3efc5661349062cde777183a754f3",
            "ace8a7a481d28bc75a9b65f9dcbed7f0babf2c723dfa51d8218abacaf4f84355",
            "c12821ec5494ba475667f7a0ab6c96bff7d86bf8498b855c4cc6ef37bff0bce5",
            "9c2edffa55961276521ff37996b8de9f0cb1567f15b9304511b56d5aba5c8949",
            "d244cd9c32bb4a00c90303b021c09513e01a3d937059fa993f9af9418be25593",
            "ba32667ee0e1f4035313a53b3e4fcd10dbd8ef6e6fe5a895531651186ff62518",
            "e4c1a7beab347f46614b7795b11efe5a26e6dff2df2df68ddc8e4db24b68c222",
            "902a7deccec998061e5c7e56210dc7d60049abde99ee3f0409b0892efd4b3eb8",
            "d4294e52540518061b61db3c26a173c9838f8a418e1c49a3d9d489bf5e76edcc",
            "3214b1a8457f318915c30f12e0d2a6db2a13a9a6139edd08361a9a78d7ca63a8",
            "ba2be953665f73e35eee0552ac0e0457899fd306c543442a2b4437d4d39065fa",
            "a0a224072b8f2d2769e1bf587ccbc2813facb92756334810076489a8200fabb4",
            "3fced492ae0713a6384006e71d9abdf6edde75a801f398457fc0898d9197a1a3",
            "efee13a40a0fb5075e83786b0cd8441783489bd65dea869ed4206b7597a77f8f",
            "3b0ffa5aa7fea1bc3002e6bf5287d5cb66276e29dae8b10e2f9872d4b7a76335",
            "e0df84b091a42038884599c729d762c2fcf3b17cd4c781ff452664c5e52f939a",
        ],
    };

    /// <summary>The compression function (section 6.2.2).</summary>
    public static void Compress(Span<ulong> hash, ReadOnlySpan<ulong> block)
    {
        Span<uint> w = stackalloc uint[Rounds];
        for (int t = 0; t < block.Length; t++)
        {
            w[t] = (uint)block[t];
        }

        for (int t = block.Length; t < Rounds; t++)
        {
            uint sigma0 = Rotate(w[t - 15], 7) ^ Rotate(w[t - 15], 18) ^ (w[t - 15] >> 3);
            uint sigma1 = Rotate(w[t - 2], 17) ^ Rotate(w[t - 2], 19) ^ (w[t - 2] >> 10);
            w[t] = sigma1 + w[t - 7] + sigma0 + w[t - 16];
        }

        var (a, b, c, d) = ((uint)hash[0], (uint)hash[1], (uint)hash[2], (uint)hash[3]);
        var (e, f, g, h) = ((uint)hash[4], (uint)hash[5], (uint)hash[6], (uint)hash[7]);
        for (int t = 0; t < Rounds; t++)
        {
            uint t1 = h + (Rotate(e, 6) ^ Rotate(e, 11) ^ Rotate(e, 25)) + ((e & f) ^ (~e & g)) + RoundConstants[t] + w[t];
            uint t2 = (Rotate(a, 2) ^ Rotate(a, 13) ^ Rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
            (a, b, c, d, e, f, g, h) = (t1 + t2, a, b, c, d + t1, e, f, g);
        }

        ReadOnlySpan<uint> working = [a, b, c, d, e, f, g, h];
        for (int word = 0; word < working.Length; word++)
        {
            hash[word] = (uint)hash[word] + working[word];
        }
    }

    private static uint Rotate(uint x, int bits) => BitOperations.RotateRight(x, bits);
}
