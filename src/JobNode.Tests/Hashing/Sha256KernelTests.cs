using JobNode.Hashing;
using JobNode.Hashing.Kernels;

namespace JobNode.Tests.Hashing;

public sealed class Sha256KernelTests
{
    private static readonly HashFunction Function = HashFunction.Sha256;

    [Theory]
    [InlineData(   // Solana mainnet block 0
        "45296998a6f8e2a784db5d9f95e18fc23f70441a1039446801089879b08c7ef0",
        800000,
        "3973e330c29b831f3fcb0e49374ed8d0388f410a23e4ebf23328505036efbd03")]
    [InlineData(   // phase2-bn254 beacon 2^10
        "0000000000000000000a558a61ddc8ee4e488d647a747fe4dcc362fe2026c620",
        1024,
        "bb8eef164289bf02058b42c4ca2ac72013deb099bc79067e5779c9f1728b1271")]
    [InlineData(   // Peter Todd timelock
        "0000000000000000000000000000000000000000000000000000000000000000",
        2,
        "2b32db6c2c0a6235fb1397e8225ea85e0f0e6e8c7b126d0016ccbde0e667151e")]
    public void Published_chains_have_their_published_results(string data, int iterations, string result)
    {
        ChainLanes lanes = KernelCatalog.Create(null).CreateLanes(Function);
        lanes.Load(0, Function.Hash(Convert.FromHexString(data)).Bytes);
        lanes.Advance(1, (ulong)iterations - 1);
        Assert.Equal(result, lanes.Format(0));
    }
}
