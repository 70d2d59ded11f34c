using System.Text;
using JobNode.Harness;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>Tests the examples that need no cluster.</summary>
[SystemTest("python3")]
public sealed class ExampleTests
{
    [Theory]
    [InlineData("good", "50000", null)]
    [InlineData("joined", "75000", null)]
    [InlineData("other-function", "50000", "Cannot verify: line 1")]
    [InlineData("exchanged", "50000", "Cannot verify: line 5")]
    [InlineData("end-missing", "50000", "Cannot verify: line 8")]
    [InlineData("cut-off", "50000", "Cannot verify: line 9")]
    [InlineData("good", "5e4", "Cannot verify: write ITERATIONS")]
    [InlineData("two-halves-at-once", "20000", "WRONG: line 13")]
    public async Task A_proof_can_be_checked_without_jobnode(string proof, string iterations, string? error)
    {
        using var file = TempPath.CreateFile();
        await File.WriteAllTextAsync(file, "a chain for everybody to check\n");
        string path = Vectors.PathOf($"proofs/{proof}.txt");
        (string output, string errors) = await RunAsync("examples/verify.py", file, iterations, path);
        Assert.Equal(error is null ? (await File.ReadAllTextAsync(path))[^129..] : "", output);
        Assert.Contains(error ?? "are right", errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_proof_of_SHA256_can_be_checked_without_jobnode()
    {
        var chain = new TestChain("sha256", pieces: 5, step: 10);
        using var data = TempPath.CreateFile();
        using var proof = TempPath.CreateFile();
        chain.SaveSeed(data);
        async Task<(string Output, string Errors)> VerifyAsync(string text)
        {
            await File.WriteAllTextAsync(proof, text);
            return await RunAsync("examples/verify.py", data, "50", proof);
        }

        Assert.Equal($"{chain.Points[^1]}\n", (await VerifyAsync(chain.ToProof())).Output);
        Assert.Contains("SHA-512 or SHA-256", (await VerifyAsync("jobnode-proof 1 md5\n")).Errors);
        chain.FlipBit(3);
        Assert.Contains("line 5 of the proof: wrong digest", (await VerifyAsync(chain.ToProof())).Errors);
    }

    [Theory]
    [InlineData("utf-8", "\n", "")]
    [InlineData("utf-8", " \r\n", "\r\n\r\n")]
    [InlineData("utf-16", "\r\n", "\r\n")]
    [InlineData("utf-16BE", "\r", " ")]
    public async Task Proofs_and_locks_may_be_saved_by_an_editor_or_a_shell(string encoding, string lineEnd, string end)
    {
        using var directory = TempPath.CreateDirectory();
        string Save(string vector)
        {
            string path = Path.Combine(directory.FullName, Path.GetFileName(vector));
            string text = Vectors.Read(vector).TrimEnd().ReplaceLineEndings(lineEnd) + end;
            File.WriteAllText(path, text, Encoding.GetEncoding(encoding));
            return path;
        }

        string data = Path.Combine(directory.FullName, "data");
        await File.WriteAllTextAsync(data, "a chain for everybody to check\n");
        (string result, _) = await RunAsync("examples/verify.py", data, "50000", Save("proofs/good.txt"));
        (string secret, _) = await RunAsync("examples/unlock.py", Save("locks/good.json"));
        Assert.Equal(Vectors.Read("proofs/good.txt")[^129..], result);
        Assert.Equal(Vectors.ReadJson("locks.json").Get<string>("secret"), secret);
    }

    [Fact]
    public async Task A_proof_in_UTF16_needs_its_byte_order_mark()
    {
        using var proof = TempPath.CreateFile();
        await File.WriteAllBytesAsync(proof, Encoding.Unicode.GetBytes(Vectors.Read("proofs/good.txt")));
        (string output, string errors) = await RunAsync("examples/verify.py", proof, proof);
        Assert.Equal("", output);
        Assert.Contains("save it as UTF-8", errors);
    }

    [Fact]
    public async Task A_lock_can_be_opened_without_jobnode_and_resumed_from_a_checkpoint()
    {
        string secret = Vectors.ReadJson("locks.json").Get<string>("secret");
        string path = Vectors.PathOf("locks/good.json");
        (string output, string errors) = await RunAsync("examples/unlock.py", path);
        Assert.Equal(secret, output);

        string[] checkpoint = errors.Split('\n')[4].Split("go on from here: ")[1].Split(' ');
        Assert.Equal(secret, (await RunAsync("examples/unlock.py", checkpoint)).Output);
    }

    [Fact]
    public async Task Text_around_a_lock_is_skipped_unless_it_is_another_lock()
    {
        using var path = TempPath.CreateFile();
        await File.WriteAllTextAsync(path, "jobnode: {a} {\n" + Vectors.Read("locks/good.json") + "jobnode: }\n");
        (string secret, _) = await RunAsync("examples/unlock.py", path);
        await File.AppendAllTextAsync(path, Vectors.Read("locks/one-chain-empty-secret.json"));
        (_, string errors) = await RunAsync("examples/unlock.py", path);
        Assert.Equal(Vectors.ReadJson("locks.json").Get<string>("secret"), secret);
        Assert.Contains("several locks", errors);
    }

    [Theory]
    [InlineData("damaged", "corrupt")]
    [InlineData("forged-next", "Chain 4 has a wrong end")]
    [InlineData("forged-secret", "The secret in this lock was changed")]
    public async Task An_invalid_lock_is_rejected(string file, string error)
    {
        (string output, string errors) = await RunAsync("examples/unlock.py", Vectors.PathOf($"locks/{file}.json"));
        Assert.Equal("", output);
        Assert.Contains(error, errors, StringComparison.Ordinal);
    }

    private static async Task<(string Output, string Errors)> RunAsync(string program, params string[] arguments)
    {
        Needs.Unix();
        Subprocess python = await Subprocess.TryAsync(Needs.Program("python3"), [Repository.PathOf(program), .. arguments]);
        return (python.Output, python.Errors);
    }
}
