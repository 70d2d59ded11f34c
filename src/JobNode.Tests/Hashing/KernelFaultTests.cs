using JobNode.Hashing;
using JobNode.Hashing.Kernels;

namespace JobNode.Tests.Hashing;

public sealed class KernelFaultTests
{
    [Theory]
    [InlineData("sha512", "always", 1000, 1000)]
    [InlineData("sha256", "always", 1000, 1000)]
    [InlineData("sha512", "1/10", 50, 150)]
    [InlineData("sha512", "", 0, 0)]
    public void An_injected_fault_corrupts_its_share_of_the_chains_but_passes_the_self_test(
        string function, string text, int min, int max)
    {
        KernelCatalog kernel = KernelCatalog.Create("scalar", KernelFault.Parse(text));
        Assert.Empty(kernel.Warnings);
        ChainLanes lanes = kernel.CreateLanes(HashFunction.Find(function)!);
        byte[] loaded = new byte[64];
        byte[] stored = new byte[64];
        int wrong = 0;
        for (int chain = 0; chain < 1000; chain++)
        {
            lanes.Load(0, loaded);
            lanes.Store(0, stored);
            wrong += loaded.AsSpan().SequenceEqual(stored) ? 0 : 1;
        }

        Assert.InRange(wrong, min, max);
    }

    [Theory]
    [InlineData("sometimes")]
    [InlineData("1/0")]
    [InlineData("2/10")]
    public void Invalid_faults_are_rejected(string text) =>
        Assert.Contains(text, Assert.Throws<FormatException>(() => KernelFault.Parse(text)).Message,
            StringComparison.Ordinal);
}
