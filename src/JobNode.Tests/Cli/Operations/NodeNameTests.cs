using JobNode.Client.Api;
using JobNode.Client.Settings;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Operations;

public sealed class NodeNameTests
{
    private const string Done = "{\"detail\":\"Done.\"}";

    /// <summary>Each node is written as its API address and its cluster address.</summary>
    [Theory]
    [InlineData("a:5000/a:5001 b:5000/b:5001", "a:5000 b:5000")]
    [InlineData("127.0.0.1:5000/a:5001 127.0.0.1:5000/b:5001", "a:5001 b:5001")]
    [InlineData("localhost:5000/a:5001 [::1]:5010/b:5001 c:5000/c:5001", "a:5001 b:5001 c:5000")]
    [InlineData("0.0.0.0:5000/a:5001 b:5000/b:5001", "a:5001 b:5000")]
    [InlineData("nat:5000/nat:5011 nat:5000/nat:5021", "nat:5011 nat:5021")]
    [InlineData("127.0.0.1:5000/127.0.0.1:5011 127.0.0.1:5000/127.0.0.1:5021", "127.0.0.1:5011 127.0.0.1:5021")]
    [InlineData("127.0.0.1:5000/127.0.0.1:5001 127.0.0.2:5000/127.0.0.2:5001", "127.0.0.1:5000 127.0.0.2:5000")]
    [InlineData("127.0.0.1:5010/a:5011 127.0.0.1:5020/a:5021", "127.0.0.1:5010 127.0.0.1:5020")]
    [InlineData("a:5000/a:5001 a:5000/a:5001", "a:5000 a:5000")]
    public void A_node_is_named_by_its_api_address_unless_that_could_mean_another(string nodes, string names)
    {
        MemberStatus[] members =
        [
            .. nodes.Split(' ').Select(node => node.Split('/'))
                .Select(addresses => TestStatus.Node(addresses[0]) with { Address = addresses[1] }),
        ];

        Assert.Equal(names.Split(' '), NodeName.Assign(members).Select(node => node.Name));
    }

    [Theory]
    [InlineData("status", "10.0.0.3:5001 is unreachable")]
    [InlineData("status --verbose", "leader  10.0.0.1:5001,")]
    [InlineData("members", "10.0.0.2:5001")]
    public async Task Machines_with_the_same_api_address_are_told_apart(string line, string text)
    {
        await using FakeNode node = await StartClusterAsync();

        CliRun run = await node.RunAsync(line);

        Assert.Contains(text, run.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("127.0.0.1:5000", run.Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("transfer --to 10.0.0.2:5001", "POST /transfer?to=2222 ")]
    [InlineData("transfer --to 10.0.0.2", "POST /transfer?to=2222 ")]
    [InlineData("members remove 10.0.0.3", "DELETE /members/3333 ")]
    [InlineData("members release 10.0.0.3:5001", "POST /members/3333/release ")]
    public async Task Every_command_takes_a_name(string line, string request)
    {
        await using FakeNode node = await StartClusterAsync();

        Assert.Equal(0, (await node.RunAsync(line)).Code);

        Assert.StartsWith(request, Assert.Single(node.Changes), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("drain --leave 2222", "To stop 10.0.0.2:5001, run this on its machine, with --node 127.0.0.1:5000.")]
    [InlineData("drain 10.0.0.2", "leads to the node 1111 (10.0.0.1:5001)")]
    [InlineData("drain 4444", "no node has the ID or address '4444'")]
    [InlineData("drain 127.0.0.1:5000", "matches 3 nodes")]
    [InlineData("transfer --to 127.0.0.1:5000", "matches 3 nodes")]
    [InlineData("members remove 127.0.0.1", "matches 3 nodes")]
    public async Task No_command_acts_on_another_node_than_the_one_that_is_meant(string line, string message)
    {
        await using FakeNode node = await StartClusterAsync();

        CliRun run = await node.RunAsync(line);

        Assert.Equal(1, run.Code);
        Assert.Contains(message, run.Errors, StringComparison.Ordinal);
        Assert.Empty(node.Changes);
    }

    [Fact]
    public async Task A_suggested_drain_has_the_scheme_that_a_token_would_otherwise_change()
    {
        await using FakeNode node = await StartClusterAsync();
        node.Status = TestStatus.StatusOf(Machine(1), Machine(2) with { ApiAddress = "10.0.0.2:5000" });

        CliRun run = await node.RunAsync("drain 2222");

        Assert.Contains("with --node http://10.0.0.2:5000.", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("1111")]
    [InlineData("10.0.0.1")]
    public async Task The_node_that_is_meant_is_drained(string name)
    {
        await using FakeNode node = await StartClusterAsync();

        CliRun run = await node.RunAsync($"drain --leave {name}");

        Assert.Equal(0, run.Code);
        Assert.StartsWith("10.0.0.1:5001 has stopped. The other nodes answer only", run.Errors, StringComparison.Ordinal);
        Assert.Equal(["POST /drain?leave=true "], node.Changes);
    }

    [Theory]
    [InlineData("11")]
    [InlineData("10.0.0.1")]
    public async Task A_node_knows_itself_although_no_leader_has_reported_its_ID(string name)
    {
        await using FakeNode node = await StartClusterAsync();
        node.Status = TestStatus.StatusOf(Machine(1)) with { Nodes = [Machine(1) with { Id = "" }, Machine(2) with { Id = "" }] };

        Assert.Equal(0, (await node.RunAsync($"drain {name}")).Code);
        Assert.Equal(["POST /drain "], node.Changes);
    }

    [Theory]
    [InlineData("transfer --to 10.0.0.3", "POST /transfer?to=10.0.0.3:5001 ")]
    [InlineData("members remove 10.0.0.3:5001", "DELETE /members/10.0.0.3:5001 ")]
    public async Task A_voter_that_has_never_reported_is_named_by_its_address(string line, string request)
    {
        await using FakeNode node = await StartClusterAsync();
        node.Status = TestStatus.StatusOf(
            Machine(1) with { Role = "leader" }, Machine(2), Machine(3) with { Id = "", ApiAddress = null, Alive = false });

        await node.RunAsync(line);

        Assert.Equal(request, Uri.UnescapeDataString(Assert.Single(node.Changes)));
    }

    private static async Task<FakeNode> StartClusterAsync()
    {
        FakeNode node = null!;
        node = await FakeNode.StartAsync(http => http.Request.Path.Value switch
        {
            _ when http.Request.Method == "DELETE" => RemoveLast(node),
            "/livez" => FakeNode.BreaksOff,
            "/clients" => "[]",
            "/jobs" => "{\"jobs\":[],\"nextCursor\":null}",
            _ => Done,
        });
        MemberStatus[] machines = [Machine(1) with { Role = "leader" }, Machine(2), Machine(3) with { Alive = false }];
        node.Status = TestStatus.StatusOf([.. NodeName.Assign(machines)]);
        return node;
    }

    private static string RemoveLast(FakeNode node)
    {
        node.Status = node.Status with { Nodes = [.. node.Status.Nodes.SkipLast(1)] };
        return Done;
    }

    private static MemberStatus Machine(int number) =>
        TestStatus.Node("127.0.0.1:5000") with { Id = $"{number * 1111}", Address = $"10.0.0.{number}:5001" };
}
