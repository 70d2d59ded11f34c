using System.Security.Cryptography;
using BenchmarkDotNet.Attributes;
using BenchmarkDotNet.Configs;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Protocol;

namespace JobNode.Bench.Micro;

/// <summary>Compares the time per hash of a chain with a loop over .NET's <c>HashData</c>.</summary>
/// <remarks>Each argument begins with the name of a hash function, by which <see cref="FunctionOrderer"/> groups.</remarks>
[Config(typeof(Config))]
public class ChainBenchmark
{
    /// <summary>A multiple of every kernel's width.</summary>
    private const int Hashes = 64 * 3 * 5 * 17;

    private static readonly KernelCatalog Catalog = KernelCatalog.Create(null);
    private static readonly Dictionary<string, LaneKernel> KernelsByName = FindKernels();

    private readonly byte[] _digest = new byte[SHA512.HashSizeInBytes];
    private readonly ulong[] _chains = new ulong[KernelsByName.Values.Max(kernel => kernel.Lanes) * HashFunction.StateWords];
    private readonly Dictionary<string, ChainLanes> _lanes =
        HashFunction.All.ToDictionary(function => function.Name, Catalog.CreateLanes);

    public static IEnumerable<string> Functions => HashFunction.All.Select(function => function.Name);

    public static IEnumerable<string> Kernels => KernelsByName.Keys;

    /// <summary>The overloads with spans allocate nothing, and are the fastest that .NET has.</summary>
    [Benchmark(Baseline = true, OperationsPerInvoke = Hashes)]
    [ArgumentsSource(nameof(Functions))]
    public void HashDataLoop(string hash)
    {
        HashFunction function = _lanes[hash].Function;
        Span<byte> digest = _digest.AsSpan(0, function.DigestBytes);
        for (int i = 0; i < Hashes; i++)
        {
            _ = function.Kind switch
            {
                HashKind.Sha512 => SHA512.HashData(digest, digest),
                HashKind.Sha256 => SHA256.HashData(digest, digest),
            };
        }
    }

    /// <summary>One chain, on the kernel that a node would choose for it.</summary>
    [Benchmark(OperationsPerInvoke = Hashes)]
    [ArgumentsSource(nameof(Functions))]
    public void LoneChain(string hash) => _lanes[hash].Advance(active: 1, Hashes);

    /// <summary>A chain in every lane of one kernel.</summary>
    [Benchmark(OperationsPerInvoke = Hashes)]
    [ArgumentsSource(nameof(Kernels))]
    public void FullKernel(string hash)
    {
        LaneKernel kernel = KernelsByName[hash];
        kernel.Advance(_chains.AsSpan(0, kernel.Lanes * HashFunction.StateWords), (ulong)(Hashes / kernel.Lanes));
    }

    /// <summary>Returns the fastest kernel of each width, including the widths that <see cref="Catalog"/> has dropped.</summary>
    private static Dictionary<string, LaneKernel> FindKernels()
    {
        Dictionary<string, LaneKernel> kernels = [];
        foreach (KernelPath path in HashFunction.All.SelectMany(function => function.FindPaths([])))
        {
            KernelCalibration.Measure(path.Kernels);
            foreach (IGrouping<int, LaneKernel> variants in path.Kernels.GroupBy(kernel => kernel.Lanes))
            {
                string name = $"{path.Function} {path.Name} x{variants.Key}";
                LaneKernel fastest = variants.MinBy(kernel => kernel.SecondsPerStep)!;
                if (fastest.SelfTest() is { } failure)
                {
                    throw new InvalidOperationException($"The kernel {name} miscalculates: {failure}.");
                }

                if (Hashes % fastest.Lanes != 0)
                {
                    throw new InvalidOperationException($"{nameof(Hashes)} must be a multiple of the width of {name}.");
                }

                kernels.Add(name, fastest);
            }
        }

        return kernels;
    }

    private sealed class Config : ManualConfig
    {
        public Config() => Orderer = new FunctionOrderer();
    }
}
