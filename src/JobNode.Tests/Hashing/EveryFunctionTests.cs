using System.Text.RegularExpressions;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Protocol;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

/// <summary>What a new hash function must satisfy, where the compiler cannot tell.</summary>
public sealed class EveryFunctionTests
{
    [Fact]
    public void The_functions_are_counted_and_numbered_from_zero_within_the_four_bits_of_a_job_record()
    {
        Assert.Equal(Enumerable.Range(0, HashFunction.Count), HashFunction.All.Select(function => function.Index));
        Assert.Equal(Enum.GetValues<HashKind>(), HashFunction.All.Select(function => function.Kind));
        Assert.InRange(HashFunction.Count, 2, 16);
    }

    [Fact]
    public void The_function_of_a_result_from_newer_voters_has_a_name() =>
        Assert.Equal(("sha256", "unknown"), (HashFunction.NameOf(HashKind.Sha256), HashFunction.NameOf((HashKind)15)));

    [Theory]
    [EachFunction]
    public void Every_lane_of_every_path_matches_the_platform_and_idle_lanes_keep_their_chains(string name)
    {
        HashFunction function = HashFunction.Find(name)!;
        var random = new Random(52);
        foreach (KernelPath path in function.FindPaths([]))
        {
            Assert.All(path.All, kernel => Assert.Same(function, kernel.Function));
            ChainLanes lanes = KernelCatalog.Create(path.Name).CreateLanes(function);
            byte[][] chains = [.. Enumerable.Range(0, lanes.Lanes).Select(lane => TestChain.Iterate(name, [(byte)lane], 1))];
            for (int lane = 0; lane < lanes.Lanes; lane++)
            {
                lanes.Load(lane, function.Hash([(byte)lane]).Bytes);
            }

            for (int active = 0; active <= lanes.Lanes; active++)
            {
                int steps = random.Next(1, 100);
                lanes.Advance(active, (ulong)steps);
                for (int lane = 0; lane < active; lane++)
                {
                    chains[lane] = TestChain.Iterate(name, chains[lane], steps);
                }

                Assert.All(chains, (chain, lane) => Assert.Equal(Convert.ToHexStringLower(chain), lanes.Format(lane)));
            }
        }
    }

    [Theory]
    [EachFunction]
    public void A_stored_digest_is_padded_with_zeros(string name)
    {
        HashFunction function = HashFunction.Find(name)!;
        byte[] digest = [.. Enumerable.Repeat((byte)7, 64)];
        ChainLanes lanes = KernelCatalog.Create("scalar").CreateLanes(function);
        lanes.Load(0, digest);
        lanes.Store(0, digest);
        Assert.Equal(Enumerable.Range(0, 64).Select(i => (byte)(i < function.DigestBytes ? 7 : 0)), digest);
    }

    [Theory]
    [InlineData("docs/http.md")]
    [InlineData("clients/javascript/jobnode.d.mts")]
    public void Lists_outside_the_binary_name_every_function(string file) => Assert.All(
        HashFunction.All, function => Assert.Contains(function.Name, File.ReadAllText(Repository.PathOf(file))));

    /// <summary>Such code would overlook a new function. Checked switches and code for old versions cannot.</summary>
    [Fact]
    public void Code_outside_Hashing_neither_lists_the_functions_nor_singles_out_a_later_one()
    {
        string root = Repository.PathOf("src/JobNode");
        string later = string.Join('|', HashFunction.All.Except([HashFunction.Baseline]).Select(function => function.Kind));
        var special = new Regex(
            $@"HashFunction\.({later})|HashKind\.({later})(?! =>)|sha-?\d+\w*( \(the default\))?(,| or| and) sha-?\d+",
            RegexOptions.IgnoreCase);
        Assert.Empty(Directory.GetFiles(root, "*.cs", SearchOption.AllDirectories)
            .Where(path => Path.GetRelativePath(root, path).Split('/')[0] is not ("Hashing" or "obj"))
            .Where(path => !path.Contains("/Legacy/", StringComparison.Ordinal))
            .SelectMany(path => File.ReadLines(path).Where(line => special.IsMatch(line)).Select(line => $"{path}: {line}")));
    }
}
