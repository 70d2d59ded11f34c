using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Operations;

public sealed class DrainTests
{
    [Theory]
    [InlineData("voter")]
    [InlineData("worker")]
    public async Task A_node_that_has_left_is_a_success_although_another_node_is_down(string role)
    {
        await using FakeNode leaving = await StartLeavingAsync();
        await using FakeNode leader = await FakeNode.StartAsync(_ => null);
        MemberStatus[] others =
            [TestStatus.Unreachable($"127.0.0.1:{FreePorts.Take(1)[0]}"), TestStatus.Node(leader.Address, "leader")];
        leaving.Status = TestStatus.StatusOf([TestStatus.Node(leaving.Address, role), .. others]);
        leader.Status = TestStatus.StatusOf(others);

        CliRun run = await leaving.RunAsync("drain --leave");

        Assert.Equal((0, $"{leaving.Address} has stopped.\n"), (run.Code, run.Errors));
    }

    [Fact]
    public async Task With_several_addresses_no_node_is_stopped()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{}");

        CliRun run = await CliRun.OfAsync("drain", ("JOBNODE_NODE", $"{node.Address},127.0.0.1:1"));

        Assert.Equal(2, run.Code);
        Assert.Contains("drain stops one node", run.Errors, StringComparison.Ordinal);
        Assert.Empty(node.Calls);
    }

    [Fact]
    public async Task A_voter_that_the_others_still_list_is_a_failure_that_names_the_remedy()
    {
        await using FakeNode leaving = await StartLeavingAsync();
        await using FakeNode leader = await FakeNode.StartAsync(_ => null);
        leaving.Status = leader.Status =
            TestStatus.StatusOf(TestStatus.Node(leaving.Address), TestStatus.Node(leader.Address, "leader"));

        CliRun run = await leaving.RunAsync("drain --leave");

        Assert.Equal(1, run.Code);
        Assert.Contains($"is still a voter: run 'jobnode members remove {leaving.Address} --node ", run.Errors);
    }

    private static Task<FakeNode> StartLeavingAsync() =>
        FakeNode.StartAsync(http => http.Request.Path == "/drain" ? "{\"detail\":\"Stopping.\"}" : FakeNode.BreaksOff);
}
