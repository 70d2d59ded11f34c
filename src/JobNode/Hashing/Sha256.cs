using System.Numerics;

namespace JobNode.Hashing;

/// <summary>A straightforward SHA-256 (FIPS 180-4): the reference against which the optimized kernels are checked.</summary>
/// <remarks>Outside the kernels, a word of either function is held in a <see cref="ulong"/>.</remarks>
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
