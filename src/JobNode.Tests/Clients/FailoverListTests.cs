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
        var nodes = new FailoverList(settings, _ => Task.FromResult<StatusResponse?>(StatusOf("a")));
        nodes.TryAdopt(nodes.Current, StatusOf("a", "b"));

        nodes.RefreshIfDue();
        Assert.Equal(2, nodes.Count);
        time.Advance(TimeSpan.FromMinutes(1));
        nodes.RefreshIfDue();
        Assert.Equal(1, nodes.Count);
    }

    private static StatusResponse StatusOf(params string[] addresses)
    {
        ClusterStatus status = TestStatus.StatusOf([.. addresses.Select(address => TestStatus.Node(address))]);
        return new StatusResponse(status.Node, status.Leader, status.Queue, status.Nodes, EtaSeconds: null, Verdict: null);
    }
}
