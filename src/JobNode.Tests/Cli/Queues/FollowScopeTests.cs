using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;

namespace JobNode.Tests.Cli.Queues;

/// <summary>Whose results <c>pull --follow</c> takes before its caller's first job. Each test has its own node.</summary>
public sealed class FollowScopeTests : IAsyncLifetime
{
    private readonly SharedNode _node = new();

    public ValueTask InitializeAsync() => _node.InitializeAsync();

    public ValueTask DisposeAsync() => _node.DisposeAsync();

    [Theory]
    [InlineData("bob")]
    [InlineData("op")]
    public Task A_token_that_may_enqueue_leaves_the_results_of_others_and_says_so_once(string client) =>
        AssertOwnOnlyAsync(client);

    /// <summary>These wait for a long poll before they say so.</summary>
    [Fact]
    [SystemTest]
    public Task So_does_a_consumer_with_a_command() => AssertOwnOnlyAsync("bob", "--exec", "true");

    [Fact]
    [SystemTest]
    public Task So_does_a_consumer_that_saves_proofs() => AssertOwnOnlyAsync("bob", "--proofs", _node.MakeFiles(0));

    [Theory]
    [InlineData("consumer", "")]
    [InlineData("bob", " --all-clients")]
    [InlineData("bob", " --batch theirs")]
    public async Task A_token_that_can_only_pull_takes_everybodys_and_so_do_the_flags(string client, string flags)
    {
        await _node.EnqueueAsync("ana", "theirs", 1, iterations: 1);
        Assert.Single(SharedNode.LinesOf(await _node.RunAsync(client, $"pull --follow --count 1{flags}")));
    }

    [Theory]
    [InlineData("")]
    [InlineData("a-token-of-another-cluster")]
    public async Task A_caller_that_is_known_by_its_address_takes_everybodys(string token)
    {
        Needs.Linux();
        await using var open = new ClusterUnderTest(1);
        await open.StartAsync();
        await open.WaitForLeaderAsync();
        await using WebApplication other = await LocalServer.StartAsync(
            app => app.Run(http => Relay.ForwardAsync(http, open.Api(0, "/"), 2)));
        await CliRun.OfAsync($"enqueue {_node.MakeFiles(1)} -i 1 --node {new Uri(other.Urls.Single()).Authority}");

        CliRun run = await CliRun.OfAsync(
            $"pull --follow --count 1 --node {open.Api(0, "/").Authority}", ("JOBNODE_TOKEN", token));
        Assert.Contains("covers the jobs of all clients", run.Errors, StringComparison.Ordinal);
    }

    private async Task AssertOwnOnlyAsync(string client, params string[] flags)
    {
        await _node.EnqueueAsync("ana", "theirs", 1, iterations: 1);
        using var text = new StringWriter();
        TextWriter errors = TextWriter.Synchronized(text);
        string token = $"{_node.MakeFiles(0)}/token";
        await File.WriteAllTextAsync(token, SharedNode.TokenOf(client));
        string[] words = ["pull", "--follow", "--count=1", "--node", _node.Address, "--token-file", token, .. flags];
        Task<int> consumer = CliRun.WithStreamsAsync(new LenientClock(), words, TextWriter.Null, errors);
        await Wait.UntilAsync(() => consumer.IsCompleted || ReadErrors().EndsWith('\n'), "it has seen the result");

        string proof = flags is ["--proofs", ..] ? " --proof" : "";
        await _node.RunAsync(client, $"enqueue {_node.MakeFiles(1)} -i 1 -b own{proof}");
        Assert.Equal(0, await consumer);
        Assert.Equal((0, 1), (await _node.CountAsync("theirs", "pulled"), await _node.CountAsync("own", "pulled")));
        Assert.Equal("jobnode: 1 result of other clients is left; --all-clients would include them.\n", ReadErrors());

        string ReadErrors()
        {
            // A synchronized writer locks itself.
            lock (errors)
            {
                return text.ToString();
            }
        }
    }
}
