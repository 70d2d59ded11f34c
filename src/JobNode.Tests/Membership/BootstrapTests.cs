using JobNode.Membership.Joining;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Membership;

public sealed class BootstrapTests
{
    [Theory]
    [InlineData("a b c", "", "b has not reached all nodes in --peers yet, although this node has. It reports: Waiting.")]
    [InlineData("a c", "", "b has not reached all nodes in --peers yet")]
    [InlineData("a b c", "a b x", "The addresses in --peers lead b to a,b,x, but this node to a,b,c.")]
    [InlineData("a b d", "a b d", "b was started with --peers a,b,d, but this node with a,b,c.")]
    [InlineData("a b d", "", "b was started with --peers a,b,d, but this node with a,b,c.")]
    public void The_peer_lists_are_blamed_only_if_they_differ(string peers, string selected, string start)
    {
        var self = new OwnAddresses("a", "a", "", ["a", "b", "c"]);
        var other = new GreetReply
        {
            Address = "b",
            Peers = { peers.Split(' ') },
            BootstrapPeers = { selected.Split(' ', StringSplitOptions.RemoveEmptyEntries) },
            NotReadyReason = "Waiting.",
        };
        Assert.StartsWith(start, Bootstrap.DescribeDisagreement(other, self, self.Peers));
    }

    [Theory]
    [InlineData("")]
    [InlineData("127.0.0.1")]
    [InlineData("127.0.0.1 localhost")]
    public async Task An_empty_node_that_expects_others_waits_but_an_existing_one_starts(string hosts)
    {
        string[] names = hosts.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with
        {
            Peers = [.. names.Select(name => options.ClusterListen with { Host = name })],
            BootstrapExpect = 2,
        });

        await cluster.StartAsync();

        await Wait.UntilAsync(
            () => cluster.Get<NodeConditions>(0).NotReadyReason?.Contains("--bootstrap-expect", StringComparison.Ordinal) == true,
            "it names the flag");
        Assert.Empty(cluster.VotersOf(0));
        foreach (int expected in (int[])[1, 2])
        {
            await cluster.StopAsync(0);
            cluster.Change(0, options => options with { BootstrapExpect = expected });
            await cluster.StartAsync();
            await cluster.EnqueueAsync(0);
        }
    }

    [Fact]
    public async Task A_peer_that_cannot_reach_another_is_named_until_it_can()
    {
        await using var cluster = new ClusterUnderTest(3);
        cluster.Network.CutOneWay(cluster.PortOf(1), cluster.PortOf(2));
        await cluster.StartAsync();

        string expected = $"{cluster.OptionsOf(1).ClusterListen} has not reached all nodes in --peers yet, although this node "
            + $"has. It reports: Waiting for {cluster.OptionsOf(2).ClusterListen} to form a cluster.";
        await Wait.UntilAsync(
            () => cluster.Get<NodeConditions>(0).NotReadyReason?.StartsWith(expected, StringComparison.Ordinal) == true,
            expected);

        cluster.Network.Heal();
        await cluster.UntilVotersAsync(0, 1, 2);
    }
}
