using System.Security.Cryptography;
using BenchmarkDotNet.Attributes;
using JobNode.Hashing;
using JobNode.Hashing.Messages;

namespace JobNode.Bench.Micro;

/// <summary>Compares upload hashing with .NET's SHA-512, which calls OpenSSL.</summary>
public class BodyHasherBenchmark
{
    private readonly byte[] _digest = new byte[SHA512.HashSizeInBytes];
    private byte[] _body = [];

    [Params(1 << 10, 1 << 20)]
    public int Bytes { get; set; }

    [GlobalSetup]
    public void Setup() => _body = new byte[Bytes];

    [Benchmark]
    public void BodyHasher()
    {
        var hasher = new BodyHasher(HashFunction.Sha512);
        hasher.Append(_body);
        hasher.Finish(_digest);
    }

    [Benchmark(Baseline = true)]
    public void Platform() => SHA512.HashData(_body, _digest);
}
