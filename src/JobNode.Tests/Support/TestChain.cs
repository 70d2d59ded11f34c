using System.Security.Cryptography;

namespace JobNode.Tests.Support;

/// <summary>A chain from a random seed, computed with .NET's hash functions instead of jobnode's kernels.</summary>
internal sealed class TestChain
{
    private readonly string _hash;
    private readonly int _step;
    private readonly byte[] _seed;

    public TestChain(string hash, int pieces, int step)
    {
        (_hash, _step) = (hash, step);
        _seed = Iterate(hash, Guid.NewGuid().ToByteArray(), 1);
        Points = [Convert.ToHexStringLower(_seed)];
        while (Points.Count <= pieces)
        {
            Points.Add(Convert.ToHexStringLower(Iterate(hash, Convert.FromHexString(Points[^1]), step)));
        }
    }

    /// <summary>The seed, and the end of each piece.</summary>
    public List<string> Points { get; }

    public int Iterations => (Points.Count - 1) * _step;

    public static byte[] Iterate(string hash, byte[] data, int iterations)
    {
        for (int i = 0; i < iterations; i++)
        {
            data = CryptographicOperations.HashData(new HashAlgorithmName(hash.ToUpperInvariant()), data);
        }

        return data;
    }

    /// <summary>Corrupts the end of a piece, counted from 1.</summary>
    public void FlipBit(int piece)
    {
        byte[] digest = Convert.FromHexString(Points[piece]);
        digest[^1] ^= 1;
        Points[piece] = Convert.ToHexStringLower(digest);
    }

    public string SaveSeed(string path)
    {
        File.WriteAllBytes(path, _seed);
        return path;
    }

    public string ToProof() => $"jobnode-proof 1 {_hash}\n1 {Convert.ToHexStringLower(Iterate(_hash, _seed, 1))}\n"
        + string.Concat(Points.Index().Skip(1).Select(point => $"{point.Index * _step} {point.Item}\n"));
}
