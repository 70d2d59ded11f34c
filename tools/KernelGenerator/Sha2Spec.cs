using System.Numerics;

namespace JobNode.KernelGenerator;

/// <summary>The distances of a sigma function: three rotations, or two rotations and a shift.</summary>
internal readonly record struct Sigma(int First, int Second, int Third);

/// <summary>
/// A SHA-2 function, given by its word size. Derives the constants from their definition, and evaluates the functions for
/// constant folding (FIPS 180-4, sections 4.1.2 and 4.1.3).
/// </summary>
internal sealed record Sha2Spec(int WordBits, int Rounds, Sigma Big0, Sigma Big1, Sigma Small0, Sigma Small1)
{
    public static readonly Sha2Spec Sha512 = new(64, 80, new(28, 34, 39), new(14, 18, 41), new(1, 8, 7), new(19, 61, 6));
    public static readonly Sha2Spec Sha256 = new(32, 64, new(2, 13, 22), new(6, 11, 25), new(7, 18, 3), new(17, 19, 10));

    /// <summary>Fractional parts of the cube roots of the first primes (section 4.2).</summary>
    public IReadOnlyList<ulong> RoundConstants { get; } = [.. Primes().Take(Rounds).Select(p => RootFraction(p, 3, WordBits))];

    /// <summary>Fractional parts of the square roots of the first eight primes (section 5.3).</summary>
    public IReadOnlyList<ulong> InitialState { get; } = [.. Primes().Take(8).Select(p => RootFraction(p, 2, WordBits))];

    /// <summary>The second half of a chain's block: the 1 bit, zeros and the length of a digest (section 5.1).</summary>
    public IReadOnlyList<ulong> Padding => [1UL << (WordBits - 1), 0, 0, 0, 0, 0, 0, 8 * (ulong)WordBits];

    /// <summary>The C# type of a word.</summary>
    public string Word => WordBits == 64 ? "ulong" : "uint";

    /// <summary>The suffix of a C# literal of that type.</summary>
    public string Suffix => WordBits == 64 ? "UL" : "U";

    public ulong Truncate(ulong x) => x & (ulong.MaxValue >> (64 - WordBits));

    public string Literal(ulong x) => WordBits == 64 ? $"0x{x:x16}UL" : $"0x{Truncate(x):x8}U";

    public ulong BigSigma(ulong x, Sigma by) => Rotate(x, by.First) ^ Rotate(x, by.Second) ^ Rotate(x, by.Third);

    public ulong SmallSigma(ulong x, Sigma by) => Rotate(x, by.First) ^ Rotate(x, by.Second) ^ (x >> by.Third);

    public static ulong Choose(ulong x, ulong y, ulong z) => (x & y) ^ (~x & z);

    public static ulong Majority(ulong x, ulong y, ulong z) => (x & y) ^ (x & z) ^ (y & z);

    private ulong Rotate(ulong x, int bits) => Truncate((x >> bits) | (x << (WordBits - bits)));

    private static IEnumerable<int> Primes()
    {
        for (int candidate = 2; ; candidate++)
        {
            if (Enumerable.Range(2, candidate - 2).All(divisor => candidate % divisor != 0))
            {
                yield return candidate;
            }
        }
    }

    /// <summary>
    /// The first fractional bits of a prime's root, which are the low word of root(p * 2^(64 * degree)).
    /// </summary>
    private static ulong RootFraction(int prime, int degree, int bits)
    {
        BigInteger target = (BigInteger)prime << (64 * degree);
        BigInteger low = 0;
        BigInteger high = BigInteger.One << 70;
        while (high - low > 1)
        {
            BigInteger middle = (low + high) / 2;
            (low, high) = BigInteger.Pow(middle, degree) <= target ? (middle, high) : (low, middle);
        }

        return (ulong)(low & ulong.MaxValue) >> (64 - bits);
    }
}
