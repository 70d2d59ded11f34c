using System.Text.Json;
using JobNode.Api;
using JobNode.Cli;
using JobNode.Tests.Hashing;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Cli;

public sealed class VerifyVerbTests : IDisposable
{
    private const string Id = "0198c0de-0000-7000-8000-000000000001";
    private const string Data = "a chain for everybody to check\n";

    private static readonly string Result = Vectors.Read("proofs/good.txt").TrimEnd()[^128..];

    private readonly string _file = Path.GetTempFileName();

    public VerifyVerbTests() => File.WriteAllText(_file, Data);

    public void Dispose() => File.Delete(_file);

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
        Assert.Equal(new VerifiedFile(_file, Id, 50_000, Result, Result, Equal: true), verified);
    }

    [Fact]
    public async Task A_saved_proof_can_be_checked_without_a_cluster()
    {
        string verify = $"verify {_file} --iterations 50k --proof-file {Vectors.PathOf("proofs/")}";
        CliRun run = await CliRun.OfAsync($"{verify}good.txt");
        Assert.Equal((0, $"Right: SHA-512 applied 50000 times to {_file} gives {Result}.\n"), (run.Code, run.Output));

        run = await CliRun.OfAsync($"{verify}end-missing.txt --json");
        Assert.Equal(1, run.Code);
        Assert.EndsWith("\"error\":\"line 8 of the proof: proves 41000 iterations, not 50000\"}\n", run.Output);

        run = await CliRun.OfAsync($"verify {_file} --iterations 3 --result {Result}");
        Assert.Equal(1, run.Code);
        Assert.StartsWith($"WRONG: SHA-512 applied 3 times to {_file} does not give {Result}.\n", run.Output);
    }

    [Fact]
    public async Task A_proof_may_be_saved_by_an_editor_or_from_a_clipboard()
    {
        string proof = Vectors.Read("proofs/good.txt");
        string saved = Path.GetTempFileName();
        foreach (string text in (string[])
            [proof.TrimEnd(), $"\n{proof}\n\n", proof.Replace("\n", " \r\n", StringComparison.Ordinal)])
        {
            await File.WriteAllTextAsync(saved, text);
            Assert.StartsWith("Right", (await CliRun.OfAsync($"verify {_file} --iterations 50k --proof-file {saved}")).Output);
        }

        File.Delete(saved);
    }

    [Theory]
    [InlineData("", "ID")]
    [InlineData("--iterations 3", "--result")]
    [InlineData("--result ab --iterations 3", "128 hex digits")]
    public async Task A_job_ID_or_an_expected_result_is_required(string flags, string hint)
    {
        CliRun run = await CliRun.OfAsync($"verify {_file} {flags}");
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
    }

    /// <summary>A node with a completed job of 50,000 iterations.</summary>
    private static Task<FakeNode> StartAsync(Func<HttpResponse, string> proof) => FakeNode.StartAsync(
        http => http.Request.Path.Value!.EndsWith("/proof", StringComparison.Ordinal)
            ? proof(http.Response)
            : JsonSerializer.Serialize(
                new JobView(Id, "completed", 50_000, 50_000, 1, null, 0, "2026-01-01T00:00:00.000Z", null, Result),
                ApiJson.Default.JobView));
}
