using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Hashing.Chains;

namespace JobNode.Tests.Cli;

public sealed class CheckpointListTests
{
    /// <summary>The first has only decimal digits, so it could pass for a line number.</summary>
    private static readonly string[] Digests = [new('1', 64), new('a', 64), new('B', 64)];

    [Theory]
    [InlineData("{0}\n{1}\n{2}\n")]
    [InlineData("{0}\r\n{1}\r\n{2}")]
    [InlineData("0 {0}\n1 {1}\n2 {2}\n")]
    [InlineData("     1\t{0}\n     2\t{1}\n     3\t{2}\n")]
    [InlineData("1. {0}\n2) {1}\n3,{2}\n")]
    [InlineData("0: {0}\n4294967296: {1}\nFinal result of beacon: {2}\n")]
    [InlineData("# a beacon\n\n0x{0} \n\n0x{1}\n0x{2}\n\n")]
    public void Lists_are_read_as_they_are_published(string layout)
    {
        ChainProof list = CheckpointList.Parse(Fill(layout), 1UL << 32);
        Assert.Same(HashFunction.Sha256, list.Function);
        Assert.Equal(
            Digests.Select((digest, i) => ((ulong)i << 32, digest.ToLowerInvariant())),
            list.Points.Select(point => (point.Position, list.Function.Format(point.Digest))));
    }

    [Theory]
    [InlineData("", 5, "the list: it needs at least two checkpoints")]
    [InlineData("{0}\n", 5, "the list: it needs at least two checkpoints")]
    [InlineData("abcd\n", 5, "line 1 of the list: not a hex digest of SHA-512 or SHA-256")]
    [InlineData("{0}\n\n{1}{2}\n", 5, "line 3 of the list: not a hex digest of SHA-256")]
    [InlineData("{0}\n{1} {2}\n", 5, "line 2 of the list: not a hex digest of SHA-256")]
    [InlineData("1 {0}\n2 {1}\n4 {2}\n", 5, "line 3 of the list: number 4 follows 2")]
    [InlineData("0 {0}\n8 {1}\n", 5, "line 2 of the list: number 8 follows 0")]
    [InlineData("{0}\n{1}\n{2}\n", 1UL << 63, "line 3 of the list: with this step, the chain exceeds")]
    public void A_malformed_list_is_rejected_before_any_work(string layout, ulong step, string error) =>
        Assert.StartsWith(error, Assert.Throws<ProofException>(() => CheckpointList.Parse(Fill(layout), step)).Message);

    private static string Fill(string layout) =>
        Digests.Index().Aggregate(layout, (text, digest) => text.Replace($"{{{digest.Index}}}", digest.Item));
}
