using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Tests.Support;

namespace JobNode.Tests.Scheduler;

public sealed class DisputeTests
{
    /// <summary>The reference computes the digest 0. Node a has computed the job, and node b has checked it.</summary>
    [Theory]
    [InlineData(0, 1, "", true, "b")]
    [InlineData(0, 1, "a", true, "b")]
    [InlineData(0, 1, "b", true, "b")]
    [InlineData(1, 0, "", false, "a")]
    [InlineData(1, 0, "b", false, "a")]
    [InlineData(1, 2, "", false, "ab")]
    [InlineData(1, 2, "a", false, "a")]
    [InlineData(1, 2, "b", false, "b")]
    [InlineData(0, null, "a", true, "")]
    [InlineData(1, null, "a", false, "a")]
    public void The_reference_decides_but_a_machine_that_contradicts_itself_convicts_no_other(
        int result, int? witness, string judge, bool isConfirmed, string faulty)
    {
        var dispute = new Dispute("a job", default, AnswerOf("a", result), witness is { } other ? AnswerOf("b", other) : null);

        Ruling ruling = dispute.Settle(reference: DigestOf(0));

        Assert.Equal((isConfirmed, faulty), (ruling.IsConfirmed, string.Concat(ruling.Faulty.Select(node => node.Id))));

        Answer AnswerOf(string node, int digest) => new(new Member { Id = node }, DigestOf(digest), IsLocal: node == judge);
    }

    [Fact]
    public void The_reference_computes_a_piece_of_any_function() => Assert.All(HashFunction.All, function =>
    {
        var piece = new ChainPiece(function.Hash([7]), Done: 41, Iterations: 50, function.Kind);
        Digest512 end = new Dispute("a job", piece, null!, null).Recompute();
        Assert.Equal(Convert.ToHexStringLower(TestChain.Iterate(function.Name, [7], 10)), function.Format(end));
    });

    private static Digest512 DigestOf(int number) => HashFunction.Sha512.Hash([(byte)number]);
}
