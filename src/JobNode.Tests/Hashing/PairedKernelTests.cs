using System.Xml.Linq;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

/// <summary>Tests the chain kernels of sha2-avx512.c, whether or not calibration would choose them.</summary>
[SystemTest("gcc")]
public sealed class PairedKernelTests
{
    [Theory]
    [EachFunction]
    public void The_AVX512_path_has_a_kernel_for_one_chain_that_matches_the_platform(string name)
    {
        Needs.Linux();
        Needs.That(System.Runtime.Intrinsics.X86.Avx512F.VL.IsSupported, "a CPU with AVX-512");
        HashFunction function = HashFunction.Find(name)!;
        LaneKernel kernel = Assert.Single(KernelCatalog.Create("avx512").BestOf(function).Kernels, each => each.IsPaired);
        var lanes = new ChainLanes(new LanePlan<LaneKernel>([kernel]), fault: null);
        var random = new Random(1);
        foreach (int steps in (int[])[.. Enumerable.Range(0, 20), 10_000])
        {
            byte[] digest = new byte[function.DigestBytes];
            random.NextBytes(digest);
            lanes.Load(0, digest);
            lanes.Advance(1, (ulong)steps);
            Assert.Equal(Convert.ToHexStringLower(TestChain.Iterate(name, digest, steps)), lanes.Format(0));
        }
    }

    /// <summary>A compiler may copy a digest through one, which on Skylake costs the kernel's whole gain.</summary>
    [Fact]
    public async Task The_compiled_kernels_use_no_512_bit_register()
    {
        Needs.Linux();
        Needs.Avx2();
        const string Source = "Hashing/Kernels/sha2-avx512.c";
        string project = Repository.PathOf("src/JobNode");
        string flags = XDocument.Load($"{project}/C.targets").Descendants("X64Kernels")
            .Single(item => item.Attribute("Include")!.Value == Source).Attribute("Flags")!.Value;

        string assembly = await Shell.RunAsync($"gcc -O3 -fPIC {flags} -S -o - '{project}/{Source}'");

        Assert.Contains("advance512:", assembly, StringComparison.Ordinal);
        Assert.DoesNotContain("%zmm", assembly, StringComparison.Ordinal);
    }
}
