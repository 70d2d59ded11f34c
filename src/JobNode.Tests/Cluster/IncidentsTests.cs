using JobNode.Runtime;
using Xunit.Sdk;

namespace JobNode.Tests.Cluster;

public sealed class IncidentsTests
{
    [Theory]
    [InlineData("restart", "node 0 has restarted: a bug")]
    [InlineData("rejoin", "node 0 has restarted: a bug")]
    [InlineData("fail", "node 0 has exited: a bug")]
    [InlineData("stop", "node 0 has exited")]
    public async Task A_cluster_fails_its_test_if_a_node_restarts_or_exits_unexpectedly(string outcome, string message)
    {
        var cluster = new ClusterUnderTest(1);
        cluster.Incidents.Allow("another cause");
        cluster.Incidents.Allow("a bug", node: 1);
        await cluster.StartAsync();
        var lifetime = cluster.Get<NodeLifetime>(0);
        Action end = outcome switch
        {
            "restart" => () => lifetime.Restart("a bug"),
            "rejoin" => () => lifetime.Rejoin(new Rejoin("a bug", KnownVoters: [])),
            "fail" => () => lifetime.Fail("a bug"),
            _ => () => lifetime.Stop("a bug"),
        };

        end();

        Assert.Contains(message, (await Assert.ThrowsAsync<TrueException>(async () => await cluster.DisposeAsync())).Message);
    }
}
