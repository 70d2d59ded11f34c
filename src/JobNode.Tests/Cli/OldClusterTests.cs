using JobNode.Tests.Support;

namespace JobNode.Tests.Cli;

/// <summary>The CLI works with clusters from the floor on.</summary>
public sealed class OldClusterTests : IDisposable
{
    private const string Advice = "Stop all nodes and start them with this version, or upgrade the cluster to 0.35 first.";

    private readonly TempPath _file = TempPath.CreateFile();

    [Theory]
    [InlineData("enqueue FILE -i 3")]
    [InlineData("enqueue FILE -i 3 -b night")]
    [InlineData("pull")]
    [InlineData("pull --follow --exec true")]
    [InlineData("wait -b night")]
    [InlineData("results -b night")]
    [InlineData("batches")]
    [InlineData("cancel -b night")]
    [InlineData("pause --client ana")]
    public async Task A_command_that_meets_an_older_node_sends_nothing_and_says_how_to_upgrade(string command)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{}");
        node.Status = TestStatus.StatusOf(TestStatus.Node("a", "leader"), TestStatus.Node("b") with { Version = "0.34.0" });
        CliRun run = await node.RunAsync(command.Replace("FILE", _file, StringComparison.Ordinal));
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Equal($"jobnode: b is too old: it runs jobnode 0.34.0, which is older than 0.35. {Advice}\n", run.Errors);
        Assert.Empty(node.Calls);
    }

    [Theory]
    [InlineData("0.8.2", "path-unknown", 404, Advice)]
    [InlineData("0.34.0", "parameter-invalid", 400, Advice)]
    [InlineData("0.35.0", "parameter-invalid", 400, "does not support this: upgrade it.")]
    public async Task An_unknown_request_is_explained_by_the_version(string version, string problem, int status, string error)
    {
        await using FakeNode node = await FakeNode.StartAsync(
            http => FakeNode.ProblemOf(problem, http.Response.StatusCode = status));
        node.Status = TestStatus.StatusOf(TestStatus.Node("a", "leader") with { Version = version });
        CliRun run = await node.RunAsync("jobs");
        Assert.Equal(1, run.Code);
        Assert.Contains(error, run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_status_of_an_older_cluster_is_shown_with_the_advice()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{}");
        node.Status = TestStatus.StatusOf(TestStatus.Node("a", "leader") with { Version = "0.14.0", Name = null });
        CliRun run = await node.RunAsync("status");
        Assert.Equal("", run.Errors);
        Assert.Contains("a is too old", run.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_older_voter_that_is_down_does_not_stop_a_command()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => FakeNode.Accepted);
        node.Status = TestStatus.StatusOf(
            TestStatus.Node("a", "leader"), TestStatus.Unreachable("b") with { Version = "0.34.0" });
        Assert.Equal($"{FakeNode.NewId}\n", (await node.RunAsync($"enqueue {_file} -i 3")).Output);
    }

    public void Dispose() => _file.Dispose();
}
