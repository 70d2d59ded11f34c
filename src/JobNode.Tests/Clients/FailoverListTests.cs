using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

public sealed class FailoverListTests
{
    [Fact]
    public void A_long_command_forgets_a_removed_node_within_a_minute()
    {
        var time = new ManualClock();
        var settings = new ConnectionSettings
        {
            Nodes = [new Uri("http://a:5000/")],
            Names = SettingNames.OfLibrary,
            Warn = Assert.Fail,
            Time = time,
        };
        var nodes = new FailoverList(settings, _ => Task.FromResult<StatusResponse?>(StatusOf("a")), NeverGreetAsync);
        nodes.TryAdopt(nodes.Current, StatusOf("a", "b"));

        nodes.RefreshIfDue();
        Assert.Equal(2, nodes.Count);
        time.Advance(TimeSpan.FromMinutes(1));
        nodes.RefreshIfDue();
        Assert.Equal(1, nodes.Count);
    }

    [Fact]
    public void A_node_that_was_given_for_HTTPS_is_not_learned_for_HTTP()
    {
        var settings = new ConnectionSettings
        {
            Nodes = NodeAddress.ParseGiven("127.0.0.1,b", hasCa: false, hasToken: true)!,
            Names = SettingNames.OfLibrary,
            Warn = Assert.Fail,
            Time = new ManualClock(),
        };
        var nodes = new FailoverList(settings, _ => Task.FromResult<StatusResponse?>(null), NeverGreetAsync);

        nodes.TryAdopt(nodes.Current, StatusOf("127.0.0.1", "b"));

        Assert.Equal(2, nodes.Count);
    }

    [Theory]
    [InlineData("10.0.0.2:5000", "http", "http://10.0.0.2:5000")]
    [InlineData("127.0.0.1:5000", "http", "127.0.0.1:5000")]
    [InlineData("127.0.0.1:5000", "https", "https://127.0.0.1:5000")]
    public void A_suggested_address_keeps_its_scheme_with_a_token(string address, string scheme, string argument)
    {
        Assert.Equal(argument, NodeAddress.ToArgument(address, scheme));
        Assert.Equal(scheme, NodeAddress.ParseGiven(argument, hasCa: false, hasToken: true)![0].Scheme);
    }

    [Theory]
    [InlineData("https", "secret")]
    [InlineData("http", null)]
    public async Task A_learned_address_needs_no_greeting_with_TLS_or_without_a_token(string scheme, string? token)
    {
        var settings = new ConnectionSettings
        {
            Nodes = [new Uri($"{scheme}://a:5000/")],
            Token = token,
            Names = SettingNames.OfLibrary,
            Warn = Assert.Fail,
            Time = new ManualClock(),
        };
        var nodes = new FailoverList(settings, _ => Task.FromResult<StatusResponse?>(StatusOf("b", "a")), NeverGreetAsync);
        nodes.TryAdopt(nodes.Current, StatusOf("a", "b"));

        nodes.FailOver(nodes.Current);

        Assert.Equal("b", (await nodes.ChooseAsync(CancellationToken.None)).Host);
    }

    private static Task<NodeGreeting?> NeverGreetAsync(Uri node) => throw new InvalidOperationException($"{node} is greeted.");

    private static StatusResponse StatusOf(params string[] addresses)
    {
        ClusterStatus status = TestStatus.StatusOf([.. addresses.Select(address => TestStatus.Node(address))]);
        return new StatusResponse(status.Node, status.Leader, status.Queue, status.Nodes, EtaSeconds: null, Verdict: null);
    }
}
