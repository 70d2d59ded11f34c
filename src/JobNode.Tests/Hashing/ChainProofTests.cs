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
    [InlineData("jobnode-proof 1 sha512\n\n", "the proof: no digests")]
    [InlineData("", "1: not a proof of SHA-512 or SHA-256, or of another version")]
    [InlineData("\njobnode-proof 1 md5\n1 {0}\n", "2: not a proof of SHA-512 or SHA-256, or of another version")]
    [InlineData("jobnode-proof 1 sha512\n1\n{0}\n", "2: not a position and a digest")]
    [InlineData("jobnode-proof 1 sha512\n1 {0}\n<html>\n", "3: not a position and a digest")]
    [InlineData("jobnode-proof 1 sha512\n5 {0}\n", "2: the first position must be 1")]
    [InlineData("jobnode-proof 1 sha512\r\n\r\n 1\t{0} ", "3: proves 1 iterations, not 5")]
    public void Malformed_proofs_are_rejected(string text, string error) =>
        Assert.Equal(error, FindError(text.Replace("{0}", $"{HashFunction.Sha512.Hash([])}", StringComparison.Ordinal), [], 5));

    [Theory]
    [InlineData("", "x\n")]
    [InlineData("", "\n")]
    [InlineData("", "x ")]
    [InlineData("jobnode-proof 1 sha512\n", "x\n")]
    [InlineData("jobnode-proof 1 sha512\n", "x ")]
    public void The_wrong_file_is_rejected_without_splitting_all_of_it(string start, string repeated)
    {
        string text = start + string.Concat(Enumerable.Repeat(repeated, 500_000));
        long before = GC.GetAllocatedBytesForCurrentThread();
        Assert.Throws<ProofException>(() => ChainProof.Parse(text));
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, text.Length);
    }

    [Fact]
    public void A_proof_of_another_result_is_rejected_before_any_work()
    {
        var proof = ChainProof.Parse(Vectors.Read("proofs/good.txt"));
        proof.RequireEnd(50_000, proof.Result);
        ProofException error = Assert.Throws<ProofException>(() => proof.RequireEnd(50_000, proof.Points[0].Digest));
        Assert.Equal("line 9 of the proof: not the expected result", error.Message);
    }

    [Fact]
    public void Saved_progress_resumes_only_its_own_check_and_only_if_intact()
    {
        static ChainCheck CheckOf(string file) => new(ChainProof.Parse(Vectors.Read($"proofs/{file}.txt")));
        ChainCheck check = CheckOf("flipped-bit");
        foreach (int i in (int[])[0, 2, 5])
        {
            ChainPiece part = check.Pieces[i] with { Iterations = check.Pieces[i].Iterations - (i == 5 ? 1UL : 0) };
            check.Pieces[i] = check.Pieces[i] with { Digest = Vectors.Compute(part), Done = part.Iterations };
        }

        string saved = $"{check}";
        ChainCheck resumed = CheckOf("flipped-bit");
        Assert.All(Enumerable.Range(0, saved.Length - 1), i =>
        {
            Assert.False(resumed.TryResume(saved[..i]));
            Assert.False(resumed.TryResume($"{saved[..i]}{(char)(saved[i] ^ 1)}{saved[(i + 1)..]}"));
        });
        Assert.False(CheckOf("good").TryResume(saved));
        Assert.Equal(0, resumed.Progress);

        Assert.True(resumed.TryResume(saved));
        Assert.Equal(check.Pieces, resumed.Pieces);
        Assert.Equal(2, resumed.WrongPiece);
    }

    /// <summary>Returns the error in the format of the test vectors, or null if the proof is valid.</summary>
    private static string? FindError(string text, byte[] data, ulong iterations)
    {
        string? error;
        try
        {
            var proof = ChainProof.Parse(text);
            proof.RequireEnd(iterations, null);
            Digest512[] computed = [HashFunction.Sha512.Hash(data), .. new ChainCheck(proof).Pieces.Select(Vectors.Compute)];
            error = computed.Index().Where(end => end.Item != proof.Points[end.Index].Digest)
                .Select(end => proof.DescribeMismatch(end.Index)).FirstOrDefault();
        }
        catch (ProofException unreadable)
        {
            error = unreadable.Message;
        }

        return error?.StartsWith("line ", StringComparison.Ordinal) == true ? error[5..].Replace(" of the proof", "") : error;
    }
}
