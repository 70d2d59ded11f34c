using BenchmarkDotNet.Attributes;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;

namespace JobNode.Bench.Micro;

/// <summary>Measures the time per hash with all lanes busy.</summary>
public class KernelBenchmark
{
    private const int Hashes = 160_000;

    private LaneKernel? _kernel;
    private ulong[] _chains = [];

    public static IEnumerable<string> SupportedPaths => KernelCatalog.Create(null).Paths.Select(NameOf);

    [ParamsSource(nameof(SupportedPaths))]
    public string Path { get; set; } = "";

    [GlobalSetup]
    public void Setup()
    {
        _kernel = KernelCatalog.Create(null).Paths.Single(path => NameOf(path) == Path).Kernels[^1];
        _chains = new ulong[_kernel.Lanes * HashFunction.StateWords];
    }

    [Benchmark(OperationsPerInvoke = Hashes)]
    public void Advance() => _kernel!.Advance(_chains, (ulong)(Hashes / _kernel.Lanes));

    private static string NameOf(KernelPath path) => $"{path.Function} {path.Name}";
}
