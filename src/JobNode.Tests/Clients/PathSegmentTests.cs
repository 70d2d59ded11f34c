using JobNode.Client;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>No ID or name selects another route than its own, in any client.</summary>
public sealed class PathSegmentTests(OneNode node) : IClassFixture<OneNode>
{
    private readonly string _batch = $"{Guid.NewGuid():N}";

    public static TheoryData<string> NoSegments => ["", " ", ".", ".."];

    [Theory]
    [MemberData(nameof(NoSegments))]
    public async Task The_DotNet_library_refuses_what_a_path_cannot_hold(string text)
    {
        using var client = new JobNodeClient(new JobNodeClientOptions { Nodes = node.Url, Token = "" });

        await Assert.ThrowsAsync<ArgumentException>("id", () => client.GetAsync(text));
        await Assert.ThrowsAsync<ArgumentException>("id", () => client.CancelAsync(text));
        await Assert.ThrowsAsync<ArgumentException>("batch", () => client.WaitForBatchAsync(text));
    }

    [Theory]
    [InlineData("wait")]
    [InlineData("cancel")]
    [InlineData("proof")]
    [InlineData("jobs")]
    public async Task A_command_fails_for_an_ID_that_would_be_another_path(string verb)
    {
        string job = await node.EnqueueAsync("a", $"iterations=99&batch={_batch}");
        foreach (string id in (string[])["", ".", "..", $"../batches/{_batch}"])
        {
            CliRun run = await CliRun.OfAsync([verb, id, "--node", node.Url]);

            Assert.Equal((true, ""), (run.Code != 0, run.Output));
            Assert.Contains("ID", run.Errors, StringComparison.Ordinal);
        }

        Assert.Equal("pending", (await node.ReadAsync(job)).State);
    }

    [Theory]
    [SystemTest("python3", "node")]
    [InlineData(ClientProgram.Python, """
        for job in "", " ", ".", "..", None, "../batches/BATCH", "%2e%2e", "?batch=BATCH":
            for call in cluster.read, cluster.wait, cluster.proof, cluster.cancel:
                try:
                    call(job)
                except (ValueError, jobnode.Refused) as error:
                    print(getattr(error, "kind", "argument"))
        """)]
    [InlineData(ClientProgram.JavaScript, """
        for (const job of ["", " ", ".", "..", undefined, "../batches/BATCH", "%2e%2e", "?batch=BATCH"]) {
          for (const call of ["read", "wait", "proof", "cancel"]) {
            await cluster[call](job).catch(error => console.log(error instanceof TypeError ? "argument" : error.kind));
          }
        }
        """)]
    public async Task So_do_the_other_libraries(string program, string code)
    {
        string job = await node.EnqueueAsync("a", $"iterations=99&batch={_batch}");

        string output = await ClientProgram.RunAsync(program, node.Url, code.Replace("BATCH", _batch, StringComparison.Ordinal));

        Assert.Equal([.. Enumerable.Repeat("argument", 20), .. Enumerable.Repeat("job-id-invalid", 12), ""], output.Split('\n'));
        Assert.Equal("pending", (await node.ReadAsync(job)).State);
    }
}
