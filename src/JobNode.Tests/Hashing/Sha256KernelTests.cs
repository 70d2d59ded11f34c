using System.Security.Cryptography;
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

    [Fact]
    public void Every_lane_of_every_path_matches_the_platform_and_idle_lanes_keep_their_chains()
    {
        var random = new Random(52);
        foreach (KernelPath path in Function.FindPaths([]))
        {
            ChainLanes lanes = KernelCatalog.Create(path.Name).CreateLanes(Function);
            byte[][] chains = [.. Enumerable.Range(0, lanes.Lanes).Select(lane => SHA256.HashData([(byte)lane]))];
            for (int lane = 0; lane < lanes.Lanes; lane++)
            {
                lanes.Load(lane, [.. chains[lane], .. new byte[32]]);
            }

            for (int active = 0; active <= lanes.Lanes; active++)
            {
                int steps = random.Next(1, 100);
                lanes.Advance(active, (ulong)steps);
                for (int i = 0; i < steps * active; i++)
                {
                    chains[i % active] = SHA256.HashData(chains[i % active]);
                }

                Assert.All(chains, (chain, lane) => Assert.Equal(Convert.ToHexStringLower(chain), lanes.Format(lane)));
            }
        }
    }

    [Fact]
    public void A_stored_digest_is_padded_with_zeros()
    {
        byte[] digest = [.. Enumerable.Repeat((byte)7, 64)];
        ChainLanes lanes = KernelCatalog.Create("scalar").CreateLanes(Function);
        lanes.Load(0, digest);
        lanes.Store(0, digest);
        Assert.Equal([.. Enumerable.Repeat((byte)7, 32), .. new byte[32]], digest);
    }
}
