using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Hashing.Chains;

namespace JobNode.Tests.Cli.Chains;

public sealed class DigestListTests
{
    /// <summary>The first has only decimal digits, so it could pass for a line number.</summary>
    private static readonly string[] Digests = [new('1', 64), new('a', 64), new('B', 64), new('c', 64), new('d', 64)];

    [Fact]
    public void The_wrong_file_is_rejected_without_parsing_its_lines()
    {
        string text = string.Concat(Enumerable.Repeat("x\n", 1_000_000));
        long before = GC.GetAllocatedBytesForCurrentThread();
        Assert.Contains("no digests found", Assert.Throws<ProofException>(() => new DigestList(text, 1)).Message);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, text.Length);
        Assert.Contains("more than 1000000", Assert.Throws<ProofException>(() => new DigestList(text + Digests[0], 1)).Message);
    }

    [Theory]
    [InlineData("{0}\n{1}\n{2}\n", "1-3")]
    [InlineData("{0}\r\n{1}\r\n{2}", "1-3")]
    [InlineData("     1\t{0}\n     2\t{1}\n     3\t{2}\n", "1-3")]
    [InlineData("1. {0}\n2) {1}\n3,{2}\n", "1-3")]
    [InlineData("0: {0}\n4294967296: {1}\nFinal result of beacon: {2}\n", "1-3")]
    [InlineData("0: {0}\n4,294,967,296: {1}\n8,589,934,592: {2}\n", "1-3")]
    [InlineData("# a beacon\n\n0x{0} \n\n0x{1}\n0x{2}\n\n", "3-6")]
    [InlineData("\e[1mBeacon\e[0m\n0: \e[32m{0}\e[0m\n1: \e[1;32m{1}\n2: {2}\n3 checkpoints in all\n", "2-4")]
    [InlineData("start: {0}\nhalfway: {1}\nend: {2}\n", "1-3")]
    [InlineData("The beacon, in 2 pieces\n0: {0}\n1: {1}\n2: {2}\nFinal result: {2}\nDone!", "2-4")]
    [InlineData("Seed: {0}\nComputing\nCheckpoint 1: {1}\nCheckpoint 2: {2}\n2018-03-20", "1,3-4")]
    [InlineData("From {0} to {2}:\n\n{2}\nis the result of\n{0}\n{1}\n{2}\n2018-03-20", "5-7")]
    [InlineData("row,iterations,digest\n0,0,\"{0}\"\n1,4294967296,\"{1}\"\n2,8589934592,\"{2}\"\n", "2-4")]
    [InlineData("time;digest;row\n1700000000;{0};1\n1700000600;{1};2\n1700001200;{2};3\n", "2-4")]
    [InlineData("| day | digest |\n| --- | --- |\n| 30.01.2026 | `{0}` |\n| 31.01.2026 | `{1}` |\n| 1.2.2026 | `{2}` |", "3-5")]
    [InlineData("[\n  \"{0}\",\n  \"{1}\",\n  \"{2}\"\n]\n", "2-4")]
    [InlineData("{0}{1} *challenge\n{0}\n{1}\n{2}\nContribution hash: 0x{1}{2}\n", "2-4")]
    [InlineData("Transcript: {3}\n{0}\n{1}\n{2}\nDone.\nTranscript: {4}\n", "2-4", 1, 6)]
    [InlineData("{0}\n{1}\n{2}\nResult: {2}\nThe final transcript has the hash {4}\n", "1-3", 5)]
    [InlineData("Anfang: {0}\nMitte: {1}\n\nEnde: {2}\n", "1-4")]
    [InlineData("0: {0}\n1: {1}\nThe result is:\n{2}\n", "1-2,4")]
    [InlineData("{0}\n{1}\nDone.\nWe announced this output in 2018: {2}\n", "1-2,4")]
    [InlineData("Block hash: {3}\n0: {0}\n1: {1}\n2: {2}\n", "2-4", 1)]
    public void Lists_are_read_as_they_are_published(string layout, string lines, params int[] unusedDigests)
    {
        var list = new DigestList(Fill(layout), 1UL << 32);
        Assert.Same(HashFunction.Sha256, list.Proof.Function);
        Assert.Equal(
            Digests[..3].Select((digest, i) => ((ulong)i << 32, digest.ToLowerInvariant())),
            list.Proof.Points.Select(point => (point.Position, HashFunction.Sha256.Format(point.Digest))));
        Assert.Equal(lines, string.Join(',', list.UsedRanges));
        Assert.Equal(unusedDigests, list.UnusedDigests);
    }

    [Theory]
    [InlineData("", "the list: no digests found")]
    [InlineData("404: Not Found\n", "the list: no digests found")]
    [InlineData("\n<!DOCTYPE html>\n<p>{0}</p>\n<p>{1}</p>\n", "the list: this is a web page")]
    [InlineData("jobnode-proof 1 sha256\n1 {0}\n6 {1}\n", "the list: this is a proof")]
    [InlineData("{0}\n", "line 1 of the list: the only digest found")]
    [InlineData("{0}ab\n{1}ab\n", "line 1 of the list: 66 hex digits are not a digest of SHA-512 or SHA-256")]
    [InlineData("{0}\n\n{1}{2}\n", "line 3 of the list: 128 hex digits are not a digest of SHA-256")]
    [InlineData("{0}\n{1} {2}\n", "line 2 of the list: several hex values")]
    [InlineData("O{0}\n{1}\n{2}\n", "line 1 of the list: 'O' is not a hex digit")]
    [InlineData("{0}\n{1}\nFinal result: {2}0\nDone.", "line 3 of the list: 65 hex digits")]
    [InlineData("{0}\n{1}\nab1", "line 3 of the list: the last line is cut off")]
    [InlineData("0: {0}\n1: {1}\n2: ", "line 3 of the list: the last line is cut off")]
    [InlineData("0: {0}\n1: {1}\nFinal result of beacon: bb8e\n", "line 3 of the list: the last line is cut off")]
    [InlineData("{0}\n{1}\n{1}\n", "line 3 of the list: the same digest as in line 2")]
    [InlineData("Result: {3}\n0: {0}\n1: {1}\n", "line 1 of the list: labelled as the result, but the list ends in another")]
    [InlineData("{0}\n{1}\n{2}\nFinal result: {1}\n", "line 4 of the list: labelled as the result")]
    [InlineData("row,digest\n0,#VALUE!\n1,{1}\n2,{2}\n", "line 2 of the list: numbered like a point")]
    [InlineData("0: {0}\n5: {1}\n10: not yet known\nThanks!", "line 3 of the list: numbered like a point")]
    [InlineData("1 {0}\n2 {1}\n...\n4 {2}\n", "line 4 of the list: number 4 follows 2")]
    [InlineData("0 {0}\n8 {1}\n", "line 2 of the list: the numbers rise by 8, but the step is 5")]
    [InlineData("1,0,{0}\n2,8,{1}\n3,16,{2}\n", "line 2 of the list: the numbers rise by 8")]
    [InlineData("{0}\n{1}\n{2}\n", "the list: with this step, the chain exceeds", 1UL << 63)]
    public void A_malformed_list_is_rejected_before_any_work(string layout, string error, ulong step = 5) =>
        Assert.StartsWith(error, Assert.Throws<ProofException>(() => new DigestList(Fill(layout), step)).Message);

    [Theory]
    [InlineData("{0}\n{1}\n\n# the end\n{2}\n", null)]
    [InlineData("0: {0}\n1: {1}\nPage 2\n2: {2}\n", null)]
    [InlineData("0: {0}\n1: {1}\nFinal result of beacon: {2}\n", null)]
    [InlineData("{0}\n{1}\n...\n{2}\n", "line 3 of the list: skipped, and line 2 does not lead to line 4")]
    [InlineData("{0}\n{1}\n# {3}\n{2}\n", "line 3 of the list: skipped")]
    [InlineData("{0}\n{1}\nErgebnis: {2}\n", "line 3 of the list: labelled unlike the others")]
    [InlineData("{0}  a.bin\n{1}  b.bin\n{2} *c.bin\n", "line 2 of the list: the checksum of a file")]
    public void A_piece_is_in_doubt_unless_its_ends_are_plainly_consecutive(string layout, string? doubt) =>
        Assert.Equal(doubt, new DigestList(Fill(layout), 5).FindDoubt(1)?.Message[..(doubt?.Length ?? 0)]);

    private static string Fill(string layout) =>
        Digests.Index().Aggregate(layout, (text, digest) => text.Replace($"{{{digest.Index}}}", digest.Item));
}
