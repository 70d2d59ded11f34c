using System.Text;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Chains;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Cli.Chains;

public sealed class VerifyVerbTests : IDisposable
{
    private const string Id = "0198c0de-0000-7000-8000-000000000001";
    private const string Data = "a chain for everybody to check\n";

    private static readonly string Result = Vectors.Read("proofs/good.txt").TrimEnd()[^128..];

    private readonly TempPath _file = TempPath.CreateFile();

    public VerifyVerbTests() => File.WriteAllText(_file, Data);

    public void Dispose() => _file.Dispose();

    [Fact]
    public async Task The_proof_of_a_job_is_checked_and_a_wrong_line_is_named()
    {
        await using FakeNode node = await StartAsync(_ => Vectors.Read("proofs/good.txt"));
        CliRun run = await node.RunAsync($"verify {_file} {Id}");
        Assert.Equal(
            (0, $"Right: SHA-512 applied 50000 times to {_file} gives the result of job {Id}.\n"), (run.Code, run.Output));

        await using FakeNode wrong = await StartAsync(_ => Vectors.Read("proofs/flipped-bit.txt"));
        run = await wrong.RunAsync($"verify {_file} {Id}");
        Assert.Equal(1, run.Code);
        Assert.StartsWith("WRONG: line 5 of the proof: wrong digest, or the one before it.\n", run.Output);

        // Run the command that the output suggests.
        string advised = run.Output.TrimEnd().Split('\n')[^1]["jobnode ".Length..];
        Assert.StartsWith("Right", (await CliRun.OfAsync(advised)).Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("/problems/proof-unknown")]
    [InlineData("/problems/path-unknown")]
    [InlineData(null)]
    public async Task Without_a_supported_proof_the_whole_chain_is_recomputed(string? problem)
    {
        await using FakeNode node = await StartAsync(response =>
        {
            response.StatusCode = problem is null ? 200 : 404;
            return problem is null ? "jobnode-proof 2 sha512\n" : FakeNode.ProblemOf(problem, 404);
        });
        CliRun run = await node.RunAsync($"verify {_file} {Id} --json");
        Assert.Equal(0, run.Code);
        VerifiedFile? verified = JsonSerializer.Deserialize(run.Output, CliJson.Default.VerifiedFile);
        Assert.Equal(new VerifiedFile(_file, Id, 50_000, Result, Result, Equal: true, "sha512"), verified);
    }

    [Fact]
    [SystemTest]
    public async Task A_saved_proof_can_be_checked_without_a_cluster()
    {
        string verify = $"verify {_file} --iterations 50k --proof-file {Vectors.PathOf("proofs/")}";
        CliRun run = await CliRun.OfAsync($"{verify}good.txt");
        Assert.Equal((0, $"Right: SHA-512 applied 50000 times to {_file} gives {Result}.\n"), (run.Code, run.Output));

        run = await CliRun.OfAsync($"{verify}end-missing.txt --json");
        Assert.Equal(2, run.Code);
        Assert.EndsWith("\"error\":\"line 8 of the proof: proves 41000 iterations, not 50000\"}\n", run.Output);

        await File.AppendAllTextAsync(_file, "other data");
        run = await CliRun.OfAsync($"verify {_file} --iterations 3 --result {Result}");
        Assert.Equal(1, run.Code);
        Assert.StartsWith($"WRONG: SHA-512 applied 3 times to {_file} does not give {Result}.\n", run.Output);
        run = await CliRun.OfAsync($"{verify}good.txt");
        Assert.Equal(1, run.Code);
        Assert.StartsWith("WRONG: line 2 of the proof: this chain does not start with the data.\nEither the job", run.Output);
    }

    [Fact]
    public async Task A_proof_of_SHA256_is_checked_and_its_first_wrong_piece_is_named()
    {
        var chain = new TestChain("sha256", pieces: 40, step: 100);
        string verify = $"verify {chain.SaveSeed(_file)} --iterations {chain.Iterations} --proof-file {_file}.proof";
        await File.WriteAllTextAsync($"{_file}.proof", chain.ToProof());
        CliRun run = await CliRun.OfAsync(verify);
        Assert.Equal($"Right: SHA-256 applied 4000 times to {_file} gives {chain.Points[^1]}.\n", run.Output);
        AssertNoVerdict("line 1 of the proof: not a proof of SHA-512", await CliRun.OfAsync($"{verify} --hash sha512"));
        run = await CliRun.OfAsync($"verify {_file} --iterations 100 --result {chain.Points[1]}");
        Assert.StartsWith("Right: SHA-256", run.Output);

        chain.FlipBit(30);
        chain.FlipBit(7);
        await File.WriteAllTextAsync($"{_file}.proof", chain.ToProof());
        run = await CliRun.OfAsync(verify);
        File.Delete($"{_file}.proof");
        Assert.Equal(1, run.Code);
        Assert.Contains("The first wrong piece is 7 of 40, from iteration 600 to 700.\n", run.Output);
    }

    [Theory]
    [InlineData("utf-16", "utf-8", "line 4 was appended in another encoding")]
    [InlineData("utf-8", "utf-16", "line 4 has a NUL byte")]
    public async Task A_list_in_two_encodings_gets_no_verdict(string first, string second, string cause)
    {
        var chain = new TestChain("sha256", pieces: 4, step: 32);
        chain.FlipBit(4);
        await File.WriteAllLinesAsync(_file, chain.Points.Take(3), Encoding.GetEncoding(first));
        await File.AppendAllLinesAsync(_file, chain.Points.Skip(3), Encoding.GetEncoding(second));
        CliRun run = await CliRun.OfAsync($"verify {_file} --step 32");
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains(cause, run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_seed_may_be_binary()
    {
        byte[] seed = [0xff, 0xfe, 0, 0, 0, 0xd8, 0xe9];
        await File.WriteAllBytesAsync(_file, seed);
        string result = Convert.ToHexStringLower(TestChain.Iterate("sha256", seed, 9));
        Assert.Equal(0, (await CliRun.OfAsync($"verify {_file} -i 9 --result {result}")).Code);
    }

    [Fact]
    public void The_time_that_a_proof_shows_is_rounded_down()
    {
        var proof = new ChainProof(HashFunction.Sha512, [new(1, default, 2), new(39_000_000, default, 3)]);
        Assert.StartsWith("\nThat takes about 1 s at 20 million", VerifyReport.OfTime(proof));
    }

    [Theory]
    [InlineData("sha256", "utf-8")]
    [InlineData("sha512", "utf-16")]
    [SystemTest]
    public async Task A_published_list_is_checked_against_the_expected_length_and_result(string hash, string encoding)
    {
        var chain = new TestChain(hash, pieces: 4, step: 32);
        string text = string.Join("\r\n", chain.Points).ToUpperInvariant();
        await File.WriteAllTextAsync(_file, text, Encoding.GetEncoding(encoding));
        string verify = $"verify {_file} --step 2^5";
        CliRun run = await CliRun.OfAsync(verify);
        Assert.Equal(0, run.Code);
        Assert.EndsWith($" applied 128 times to {chain.Points[0]} gives {chain.Points[4]}.\n", run.Output);
        Assert.Equal(run, await CliRun.OfAsync($"{verify} --iterations 2**7 --result {chain.Points[4]} --hash {hash}"));

        AssertNoVerdict("line 5 of the list: proves 128 iterations, not 256", await CliRun.OfAsync($"{verify} --iterations 2^8"));
        AssertNoVerdict(
            "line 5 of the list: not the expected result", await CliRun.OfAsync($"{verify} --result {chain.Points[3]}"));
        AssertNoVerdict(
            "line 1 of the list: a digest of",
            await CliRun.OfAsync($"{verify} --hash {HashFunction.All.First(other => other.Name != hash)}"));
        AssertNoVerdict(
            "line 2 of the list: 32 iterations after line 1, but the step is 5",
            await CliRun.OfAsync($"verify {_file} --step 5"));

        chain.FlipBit(1);
        await File.WriteAllLinesAsync(_file, chain.Points);
        run = await CliRun.OfAsync($"{verify} --iterations 128 --json");
        Assert.Equal(1, run.Code);
        Assert.EndsWith("\"piece\":1,\"lines\":\"1-5\"}\n", run.Output);
    }

    [Theory]
    [InlineData(10)]
    [InlineData(1000)]
    public async Task A_digest_that_is_found_at_another_count_gets_no_verdict(int count)
    {
        var chain = new TestChain("sha256", pieces: 1, step: 100);
        CliRun run = await CliRun.OfAsync($"verify {chain.SaveSeed(_file)} --iterations {count} --result {chain.Points[1]}");
        AssertNoVerdict($"the expected result: found at iteration 100, not {count}", run);
        Assert.EndsWith("use --iterations 100.\n", run.Errors);

        string proof = chain.ToProof().Replace("\n100 ", $"\n{count} ", StringComparison.Ordinal);
        await File.WriteAllTextAsync($"{_file}.proof", proof);
        run = await CliRun.OfAsync($"verify {_file} --iterations {count} --proof-file {_file}.proof");
        File.Delete($"{_file}.proof");
        AssertNoVerdict($"line 3 of the proof: found at iteration 100, not {count}", run);

        await File.WriteAllLinesAsync(_file, chain.Points);
        AssertNoVerdict(
            $"line 2 of the list: 100 iterations after line 1, but the step is {count}",
            await CliRun.OfAsync($"verify {_file} --step {count} --iterations {count}"));
    }

    [Theory]
    [InlineData("sha256", false, "", "lowercase hex text.")]
    [InlineData("sha512", true, "", "uppercase hex text.")]
    [InlineData("sha512", false, "\n", "lowercase hex text with a newline.")]
    [InlineData("sha256", true, "\n", "uppercase hex text with a newline.")]
    [InlineData("sha256", true, "\r\n", "uppercase hex text with CRLF.")]
    [InlineData("sha256", false, "  -\n", "hex text followed by")]
    [SystemTest]
    public async Task A_chain_that_hashes_hex_text_gets_no_verdict(string hash, bool isUpper, string suffix, string form)
    {
        const int Step = 1500;
        string Hash(string text) => Convert.ToHexString(TestChain.Iterate(hash, Encoding.ASCII.GetBytes(text), 1));
        string first = Hash(Data);
        string last = Enumerable.Range(0, Step)
            .Aggregate(first, (hex, _) => Hash((isUpper ? hex : hex.ToLowerInvariant()) + suffix));
        string reason = $"made by hashing each digest as {form}";
        AssertNoVerdict(
            $"the expected result: {reason}", await CliRun.OfAsync($"verify {_file} --iterations {Step + 1} --result {last}"));

        await File.WriteAllTextAsync($"{_file}.proof", $"jobnode-proof 1 {hash}\n1 {first}\n{Step + 1} {last}\n");
        CliRun run = await CliRun.OfAsync($"verify {_file} --iterations {Step + 1} --proof-file {_file}.proof");
        File.Delete($"{_file}.proof");
        AssertNoVerdict($"line 3 of the proof: {reason}", run);

        await File.WriteAllLinesAsync(_file, [first, last]);
        AssertNoVerdict($"line 2 of the list: {reason}", await CliRun.OfAsync($"verify {_file} --step {Step}"));
        await File.WriteAllLinesAsync(_file, [last, first]);
        AssertNoVerdict($"line 1 of the list: {reason}", await CliRun.OfAsync($"verify {_file} --step {Step}"));
    }

    [Fact]
    [SystemTest]
    public async Task A_verdict_on_a_piece_too_long_to_try_as_hex_text_says_what_it_assumes()
    {
        CliRun run = await CliRun.OfAsync($"verify {_file} --iterations 2e5 --result {0:x64}");
        Assert.Equal(1, run.Code);
        Assert.EndsWith("and not its hex text.\n", run.Output);
    }

    [Fact]
    public async Task A_correct_list_that_is_misread_gets_no_verdict()
    {
        List<string> digests = new TestChain("sha512", pieces: 4, step: 7).Points;
        async Task<CliRun> VerifyAsync(IEnumerable<string> lines)
        {
            await File.WriteAllLinesAsync(_file, lines);
            return await CliRun.OfAsync($"verify {_file} --step 7");
        }

        AssertNoVerdict("line 2 of the list: this leads to line 1", await VerifyAsync(Enumerable.Reverse(digests)));
        AssertNoVerdict(
            "line 2 of the list: the second half of a digest of SHA-512",
            await VerifyAsync(digests.SelectMany(digest => digest.Chunk(64)).Select(half => new string(half))));
        AssertNoVerdict("line 3 of the list: skipped", await VerifyAsync([digests[0], digests[1], "...", digests[4]]));

        CliRun run = await VerifyAsync(["A heading", .. digests[..4], "", $"See also {digests[4]}"]);
        Assert.Equal(
            (0, $"Right: SHA-512 applied 21 times to {digests[0]} gives {digests[3]}.\n"
                + "Used lines 2-5 as 4 points, and skipped the other lines. The digest in line 7 was not checked.\n"),
            (run.Code, run.Output));
    }

    [Fact]
    public async Task A_wrong_piece_ends_the_check_although_later_ones_would_take_years()
    {
        var chain = new TestChain("sha256", pieces: 3, step: 2);
        chain.FlipBit(2);
        const ulong Years = 1_000_000_000_000_000;
        IEnumerable<string> endless = Enumerable.Range(1, 2000).Select(i => $"{(ulong)i * Years} {i:x64}\n");
        await File.WriteAllTextAsync($"{_file}.proof", chain.ToProof() + string.Concat(endless));
        CliRun run = await CliRun.OfAsync(
            $"verify {chain.SaveSeed(_file)} --iterations {2000 * Years} --proof-file {_file}.proof");
        File.Delete($"{_file}.proof");
        Assert.Contains("The first wrong piece is 2 of 2003", run.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_check_resumes_from_its_own_progress_and_refuses_any_other()
    {
        // Each piece would take years, but the first is finished, and five iterations are left of the second.
        const ulong Years = 1_000_000_000_000_000;
        List<string> digests = new TestChain("sha512", pieces: 2, step: 5).Points;
        await File.WriteAllLinesAsync(_file, digests);
        var check = new ChainCheck(new DigestList(string.Join('\n', digests), Years).Proof);
        check.Pieces[0] = check.Pieces[0] with { Done = Years, Digest = check.Pieces[1].Digest };
        check.Pieces[1] = check.Pieces[1] with { Done = (2 * Years) - 5 };
        string progress = $"{_file}.progress";
        await File.WriteAllTextAsync(progress, $"{check}");

        CliRun run = await CliRun.OfAsync($"verify {_file} --step 5 --progress-file {progress}");
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains("belongs to another check", run.Errors, StringComparison.Ordinal);

        run = await CliRun.OfAsync($"verify {_file} --step {Years} --progress-file {progress}");
        Assert.Equal(0, run.Code);
        Assert.Contains("resuming at 99.9%", run.Errors, StringComparison.Ordinal);
        Assert.False(File.Exists(progress));
    }

    [Fact]
    public async Task A_proof_may_be_saved_by_an_editor_or_from_a_clipboard()
    {
        string proof = Vectors.Read("proofs/good.txt");
        using var saved = TempPath.CreateFile();
        foreach (string text in (string[])
            [proof.TrimEnd(), $"\n{proof}\n\n", proof.Replace("\n", " \r\n", StringComparison.Ordinal)])
        {
            await File.WriteAllTextAsync(saved, text);
            Assert.StartsWith("Right", (await CliRun.OfAsync($"verify {_file} --iterations 50k --proof-file {saved}")).Output);
        }
    }

    [Theory]
    [InlineData("", "ID")]
    [InlineData("--iterations 3", "--result")]
    [InlineData("--result ab --iterations 3", "128 hex digits for SHA-512 or 64 hex digits for SHA-256")]
    [InlineData("--result ab --iterations 3 --hash sha256", "must have 64 hex digits")]
    [InlineData("--step 3 --proof-file x", "FILE is the list")]
    [InlineData("--step 2^64", "Invalid value '2^64' for --step")]
    [InlineData("--step 0", "Invalid value '0' for --step")]
    public async Task A_job_ID_or_an_expected_result_is_required(string flags, string hint)
    {
        CliRun run = await CliRun.OfAsync($"verify {_file} {flags}");
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("6120736565642e\n", "utf-8", "hex text", "echo 6120736565642e | xxd -r -p")]
    [InlineData("0x6120736565642E\r\n", "utf-16", "hex text", "echo 6120736565642E | xxd -r -p")]
    [InlineData("61 20 73 65\n65:64:2e", "ascii", "hex text", "echo 6120736565642e | xxd -r -p")]
    [InlineData("YSBzZWVkLg==\n", "ascii", "base64 text", "echo YSBzZWVkLg== | base64 -d")]
    [InlineData("a seed.\n", "ascii", "a line of text", "printf %s 'a seed.'")]
    [InlineData("a seed.", "utf-8", "a line of text", "printf %s 'a seed.'")]
    [SystemTest]
    public async Task A_seed_that_was_saved_in_another_form_gets_no_verdict(
        string text, string encoding, string form, string command)
    {
        await File.WriteAllTextAsync(_file, text, Encoding.GetEncoding(encoding));
        using var proof = TempPath.CreateFile();
        await File.WriteAllTextAsync(proof, $"jobnode-proof 1 sha256\n1 {After(1)}\n9 {After(9)}\n");

        string[] claims = [$"-i 1 --result {After(1)}", $"-i 9 --result {After(9)}", $"-i 9 --proof-file {proof}"];
        foreach (string flags in claims)
        {
            CliRun run = await CliRun.OfAsync($"verify {_file} {flags}");
            AssertNoVerdict($"the input is {form}, but the chain starts from", run);
            Assert.EndsWith(command, run.Errors.TrimEnd(), StringComparison.Ordinal);
        }

        static string After(int count) => Convert.ToHexStringLower(TestChain.Iterate("sha256", [.. "a seed."u8], count));
    }

    [Fact]
    [SystemTest]
    public async Task A_hex_seed_does_not_excuse_a_wrong_result()
    {
        await File.WriteAllTextAsync(_file, "6120736565642e\n");
        CliRun run = await CliRun.OfAsync($"verify {_file} -i 3 --result {Result}");
        Assert.Equal(1, run.Code);
        Assert.Contains(VerifyReport.OtherData, run.Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_data_of_a_job_in_hex_is_wrong_and_no_machine_is_blamed(bool hasProof)
    {
        await File.WriteAllTextAsync(_file, Convert.ToHexString(Encoding.UTF8.GetBytes(Data)));
        await using FakeNode node = await StartAsync(_ => hasProof ? Vectors.Read("proofs/good.txt") : "");
        CliRun run = await node.RunAsync($"verify {_file} {Id}");
        Assert.Equal(1, run.Code);
        Assert.Contains("\nThe file is hex text, but the chain starts from the bytes", run.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("machine", run.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_second_argument_is_a_proof_unless_it_is_a_job_ID_and_a_part_never_passes_for_the_whole()
    {
        string part = Vectors.PathOf("proofs/end-missing.txt");
        CliRun run = await CliRun.OfAsync($"verify {_file} {part}");
        Assert.Equal(0, run.Code);
        Assert.Matches(@"^Right: SHA-512 applied \d+ times .*\nThat takes less than a second at 20 million", run.Output);

        AssertAdvice("iterations, not 50000", await CliRun.OfAsync($"verify {_file} {part} --iterations 50000"));
        Assert.Equal(1, (await CliRun.OfAsync($"verify {_file} {Vectors.PathOf("proofs/flipped-bit.txt")}")).Code);
        Assert.Equal(2, (await CliRun.OfAsync($"verify {_file} {_file}.missing")).Code);
        Assert.Equal(2, (await CliRun.OfAsync($"verify {_file} {part} --proof-file {part}")).Code);
    }

    [Theory]
    [InlineData(Id)]
    [InlineData("{" + Id + "}")]
    [InlineData("c0ffee")]
    [InlineData("key:proof.txt")]
    public void Whatever_can_be_a_job_ID_is_one(string id) => Assert.Equal(
        id, new VerifyOptions("file", id, null, null, null, null, null, false, null, null).ResolveProof(hasProofFlag: false).Id);

    [Fact]
    public async Task A_list_that_counts_down_is_right_in_one_order_and_gets_no_verdict_in_the_other_or_with_a_gap()
    {
        string[] rows = [.. new TestChain("sha256", pieces: 9, step: 1).Points.Select((point, i) => $"{5020 - i},{point}")];

        Assert.StartsWith("Right", (await VerifyAsync(rows)).Output);
        AssertAdvice("Reverse the list", await VerifyAsync(Enumerable.Reverse(rows)));
        AssertAdvice("number 5014 follows 5016", await VerifyAsync(rows.Except([rows[5]])));
        AssertAdvice("number 5018 follows 5020", await VerifyAsync(rows.Except([rows[1]])));
        AssertAdvice("number 5015 follows 5017", await VerifyAsync([.. rows[..4], rows[5], rows[4], .. rows[6..]]));

        rows = [.. new TestChain("sha256", pieces: 9, step: 100).Points.Select((point, i) => $"{900 - (100 * i)},{point}")];
        AssertAdvice("number 300 follows 500", await VerifyAsync(rows.Except([rows[5]]), step: 100));

        async Task<CliRun> VerifyAsync(IEnumerable<string> lines, int step = 1)
        {
            await File.WriteAllLinesAsync(_file, lines);
            return await CliRun.OfAsync($"verify {_file} --step {step}");
        }
    }

    [Theory]
    [InlineData(-1)]
    [InlineData(1)]
    public async Task A_long_count_or_step_that_is_off_by_one_is_named(int error)
    {
        const int Count = 1_123_457;
        var chain = new TestChain("sha256", pieces: 1, step: Count);
        await File.WriteAllLinesAsync(_file, chain.Points);
        AssertAdvice($"use --step {Count}", await CliRun.OfAsync($"verify {_file} --step {Count + error}"));
        AssertAdvice(
            $"use --iterations {Count}",
            await CliRun.OfAsync($"verify {chain.SaveSeed(_file)} --iterations {Count + error} --result {chain.Points[^1]}"));
    }

    private static void AssertAdvice(string advice, CliRun run)
    {
        AssertNoVerdict("", run);
        Assert.Contains(advice, run.Errors, StringComparison.Ordinal);
    }

    private static void AssertNoVerdict(string reason, CliRun run)
    {
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains($"cannot verify: {reason}", run.Errors, StringComparison.Ordinal);
    }

    /// <summary>A node with a completed job of 50,000 iterations.</summary>
    private static Task<FakeNode> StartAsync(Func<HttpResponse, string> proof) => FakeNode.StartAsync(
        http => http.Request.Path.Value!.EndsWith("/proof", StringComparison.Ordinal)
            ? proof(http.Response)
            : JsonSerializer.Serialize(
                new JobView(Id, "completed", 50_000, 50_000, 1, null, 0, "2026-01-01T00:00:00.000Z", null, Result),
                ApiJson.Default.JobView));
}
