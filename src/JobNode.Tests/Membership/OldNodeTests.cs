using Grpc.Core;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Membership;

/// <summary>Rolling upgrades work from 0.6 on. A node that meets an older one explains how to upgrade.</summary>
public sealed class OldNodeTests
{
    private const string Advice = "it runs jobnode 0.5.0, and rolling upgrades only work from 0.6 on. Stop all nodes";

    [Theory]
    [InlineData("0.5.0", 2, true)]
    [InlineData("0.2.0", 0, true)]
    [InlineData("0.6.0", 3, false)]
    [InlineData("", 0, false)] // A placeholder for a voter that has not connected yet.
    public void Versions_before_0_6_are_incompatible(string version, uint protocol, bool isIncompatible) => Assert.Equal(
        isIncompatible, LogProtocol.FindIncompatibility(new Member { Version = version, Protocol = protocol }) is not null);

    [Fact]
    public async Task A_leader_rejects_an_old_node_and_says_so_in_its_status()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        RpcException error = await Assert.ThrowsAsync<RpcException>(
            () => cluster.Get<ClusterMonitor>(0).ConnectAsync(OldNode(), default));

        Assert.Contains(Advice, error.Status.Detail);
        Assert.Contains((await cluster.StatusAsync(0)).Node.Warnings, warning => warning.Contains(Advice));
        Assert.DoesNotContain(cluster.Get<ClusterMonitor>(0).Nodes, node => node.Member.Id == "old");
        await cluster.EnqueueAsync(0);
    }

    [Fact]
    public async Task A_node_stops_if_its_leader_is_old()
    {
        await using var cluster = new ClusterUnderTest(2);
        await cluster.StartAsync(0);
        var lifetime = cluster.Get<NodeLifetime>(0);

        cluster.Get<ClusterMonitor>(0).OnReport(
            "10.0.0.9:5001", new Report { Members = { new Member(OldNode()) { IsLeader = true } } });

        Assert.Contains(Advice, lifetime.FatalError);
        Assert.True(lifetime.Stopping.IsCancellationRequested);
    }

    private static Member OldNode() => new() { Id = "old", Address = "10.0.0.9:5001", Version = "0.5.0", Protocol = 2 };
}
