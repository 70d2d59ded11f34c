using System.Text.Json.Nodes;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;

namespace JobNode.Tests.Hashing;

public sealed class ChainProofTests
{
    [Fact]
    public void Chain_results_match_independent_implementations()
    {
        foreach (JsonNode chain in Vectors.ReadList("chain.json", "chains"))
        {
            Digest512 first = HashFunction.Sha512.Hash(Convert.FromHexString(chain.Get<string>("data")));
            Digest512 end = Vectors.Compute(new(first, 1, chain.Get<ulong>("iterations"), HashFunction.Sha512.Kind));
            Assert.Equal(chain.Get<string>("result"), $"{end}");
        }
    }

    [Fact]
    public void A_proof_verifies_or_reports_its_first_wrong_line()
    {
        foreach (JsonNode proof in Vectors.ReadList("proofs.json", "cases"))
        {
            byte[] data = Convert.FromHexString(proof.Get<string>("data"));
            string? error = FindError(Vectors.Read($"proofs/{proof["file"]}"), data, proof.Get<ulong>("iterations"));
            Assert.Equal((proof.Get<string>("file"), proof["error"]?.GetValue<string>()), (proof.Get<string>("file"), error));
        }
    }

    [Theory]
    [InlineData("jobnode-proof 1 sha512\n", "0: no digests")]
    [InlineData("", "1: not a proof of SHA-512 or SHA-256, or of another version")]
    [InlineData("jobnode-proof 1 md5\n1 {0}\n", "1: not a proof of SHA-512 or SHA-256, or of another version")]
    [InlineData("jobnode-proof 1 sha512\n\n", "2: not a position and a digest")]
    [InlineData("jobnode-proof 1 sha512\n01 {0}\n", "2: not a position and a digest")]
    [InlineData("jobnode-proof 1 sha512\n1 {0} \n", "2: not a position and a digest")]
    [InlineData("jobnode-proof 1 sha512\n1  {0}\n", "2: not a position and a digest")]
    [InlineData("jobnode-proof 1 sha512\n1 {0}\n", "2: proves 1 iterations, not 5")]
    public void Malformed_proofs_are_rejected(string text, string error) =>
        Assert.Equal(error, FindError(text.Replace("{0}", $"{HashFunction.Sha512.Hash([])}", StringComparison.Ordinal), [], 5));

    [Fact]
    public void A_proof_of_another_result_is_rejected_before_any_work()
    {
        var proof = ChainProof.Parse(Vectors.Read("proofs/good.txt"));
        Digest512 first = HashFunction.Sha512.Hash("a chain for everybody to check\n"u8);
        Assert.Equal(7, proof.GetPieces(first, 50_000, proof.Result).Length);
        ProofException error = Assert.Throws<ProofException>(() => proof.GetPieces(first, 50_000, first));
        Assert.Equal("line 9 of the proof: not the expected result", error.Message);
    }

    /// <summary>Returns the error in the format of the test vectors, or null if the proof is valid.</summary>
    private static string? FindError(string text, byte[] data, ulong iterations)
    {
        try
        {
            var proof = ChainProof.Parse(text);
            proof.Verify([.. proof.GetPieces(HashFunction.Sha512.Hash(data), iterations, null).Select(Vectors.Compute)]);
            return null;
        }
        catch (ProofException error)
        {
            return $"{error.Line}: {error.Reason}";
        }
    }
}
